package bench

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

const (
	fixtureMark    = "deputy-bench" // a label of the agents, a tag of the application
	fixtureSession = 3600           // seconds; longer than any run

	setupTimeout   = 30 * time.Second // of one creation
	fixtureFence   = 5 * time.Second
	cleanupTimeout = 2 * time.Minute
	cleanupCallers = 32

	// Delegations are spread over enough pairs that none comes near its bound.
	writeAgents     = 500
	writePrincipals = 2_000

	agentsPath       = "/api/v1/agents"
	applicationsPath = "/api/v1/applications"
	principalsPath   = "/api/v1/principals"
	delegationsPath  = "/api/v1/delegations"
)

// fixture is everything that a run creates in a cluster: at least an agent that mints and an application that introspects.
type fixture struct {
	api         *client.Client
	prefix      string   // of all names
	created     []string // paths to delete; the application comes first
	issuer      string
	agent       client.Credentials
	application client.Credentials
	tokenBytes  int       // of the tokens that were minted in advance
	evidence    *evidence // nil keeps no responses
}

// newFixture chooses the names. In a shared cluster they are random, so that several runs can load it together.
func newFixture(api *client.Client, shared bool) *fixture {
	f := &fixture{api: api, prefix: "bench-"}
	if shared {
		f.prefix += strings.ToLower(rand.Text()[:8]) + "-"
	}
	return f
}

func (f *fixture) audience() string { return "https://" + f.prefix + "app.deputy.invalid" }

// scopes contain the run's name, because a scope belongs to only one application.
func (f *fixture) scopes() identity.Scopes {
	name := strings.TrimSuffix(f.prefix, "-")
	return identity.Scopes(name + ".tickets.assign " + f.readScope())
}

func (f *fixture) readScope() string { return strings.TrimSuffix(f.prefix, "-") + ".tickets.read" }

// install creates the application and the agent.
func (f *fixture) install(ctx context.Context, alg identity.SigningAlg) error {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	metadata, err := f.api.Metadata(ctx)
	if err != nil {
		return fmt.Errorf("reading the issuer: %w", err)
	}
	f.issuer = metadata.Issuer
	name := f.prefix + "app"
	if f.application, err = f.addClient(ctx, applicationsPath, name, wire.ApplicationRequest{
		Name: name, Description: "introspects the tokens of deputy bench",
		Audience: f.audience(), Scopes: f.scopes(), Tags: []string{fixtureMark}, SigningAlg: alg,
	}); err != nil {
		return err
	}
	f.agent, err = f.addAgent(ctx, f.prefix+"agent")
	return err
}

// addAgent creates an agent that may mint for the application.
func (f *fixture) addAgent(ctx context.Context, name string) (client.Credentials, error) {
	return f.addClient(ctx, agentsPath, name, wire.AgentRequest{
		Profile:       wire.Profile{Name: name, Description: "mints for deputy bench", OwnerGroup: fixtureMark, AgentType: identity.AgentAutonomous},
		DefaultScopes: f.scopes(), MaxSessionDuration: fixtureSession,
		Applications: []string{f.prefix + "app"}, Labels: map[string]string{fixtureMark: "true"},
	})
}

// addClient creates an agent or an application with a secret.
func (f *fixture) addClient(ctx context.Context, path, name string, body any) (client.Credentials, error) {
	var response struct {
		Credential wire.NewCredential `json:"credential"`
	}
	err := f.create(ctx, client.Request{Path: path, Query: url.Values{"credentials": {"secret"}}, Body: body}, &response)
	if refusal, ok := errors.AsType[*client.Error](err); !ok || refusal.Status >= http.StatusInternalServerError {
		f.track(path, name) // it exists, or the outcome is unknown
	}
	// The response to a repeated request has no secret.
	if err := cmp.Or(err, refuse(response.Credential.Secret == "", "the response has no secret; run again")); err != nil {
		return client.Credentials{}, fmt.Errorf("creating %s: %w", name, err)
	}
	return client.Credentials{ID: response.Credential.ClientID, Secret: response.Credential.Secret}, nil
}

// create posts an object and waits up to fixtureFence until every node has it: a node without it would refuse the first
// requests. An interrupt does not abort the request, because the object could then appear after the cleanup.
func (f *fixture) create(ctx context.Context, request client.Request, out any) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), setupTimeout)
	defer cancel()
	request.Method, request.Write = http.MethodPost, true
	client.Fenced(fixtureFence)(&request)
	_, err := f.api.Do(ctx, &request, out)
	return err
}

// track marks an object for removal.
func (f *fixture) track(path, name string) {
	f.created = append(f.created, path+"/"+url.PathEscape(name))
}

// addPopulation creates the agents and principals for new delegations.
func (f *fixture) addPopulation(ctx context.Context) (*population, error) {
	people := newPopulation(writeAgents, writePrincipals*delegationsPerPrincipal, time.Now())
	people.prefix = f.prefix + "load-"
	for n := range writeAgents {
		f.track(agentsPath, people.agentName(n))
	}
	for n := range writePrincipals {
		f.track(principalsPath, people.principalID(n))
	}
	o := LoadOptions{Client: f.api, Batch: DefaultLoadBatch, Concurrency: DefaultLoadConcurrency, Logger: slog.New(slog.DiscardHandler)}
	_, err := o.load(context.WithoutCancel(ctx), people.bulkStages(writeAgents, 0)) // not aborted, as in create
	return people, err
}

// addPolicies creates policies as an organisation would have them. One in ten applies to every mint, and nine name other
// agents. None forbids the run's requests.
func (f *fixture) addPolicies(ctx context.Context, count int) error {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	for i := range count {
		text := fmt.Sprintf(`forbid (principal == Agent::"bench-other-%d", action, resource);`, i)
		if i%10 == 0 {
			text = fmt.Sprintf(`forbid (principal is Agent, action == Action::"CreateSession", resource)
when { resource.tags.contains("bench-tag-%d") || principal in Group::"bench-group-%d" };`, i, i)
		}
		if _, err := f.api.CreatePolicy(ctx, wire.PolicyRequest{ID: fmt.Sprint(f.prefix, i), Description: "created by deputy bench", Text: text}); err != nil {
			return fmt.Errorf("creating policy %d of %d: %w", i+1, count, err)
		}
	}
	return nil
}

// remove deletes what the run created, also after ctx has ended. Delegations and credentials go with their agents.
func (f *fixture) remove(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	var group errgroup.Group
	group.SetLimit(cleanupCallers)
	for i, path := range slices.Backward(f.created) {
		if i == 0 {
			_ = group.Wait() // the agents refer to the application; the last Wait returns their error
		}
		group.Go(func() error {
			_, err := f.api.Do(ctx, &client.Request{Method: http.MethodDelete, Path: path, Write: true}, nil)
			if err != nil && identity.CodeOf(err) != identity.CodeNotFound {
				return fmt.Errorf("cleanup failed; delete the agents, principals and application named %s*: %w", f.prefix, err)
			}
			return nil
		})
	}
	return group.Wait()
}
