package bench

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/bench/result"
	"github.com/deputy-id/deputy/client"
)

// DriveWorkload is a kind of load that Drive can offer.
type DriveWorkload struct {
	Name  string
	About string

	prepare  func(*drive, context.Context) error // adds the operations to the plan
	fault    func(*drive, context.Context) error // runs beside the measured load; may be nil
	ownNodes int                                 // that the fault needs
	once     bool                                // it uses each token once, so the number of requests must be known
}

// DriveWorkloads lists all workloads.
func DriveWorkloads() []DriveWorkload {
	return []DriveWorkload{
		{Name: "mint", About: "tokens by client_credentials, with a secret", prepare: (*drive).prepareMint},
		{Name: "mint-jwt", About: "tokens by client_credentials, with a new private_key_jwt assertion per request", prepare: (*drive).prepareAsserted},
		{Name: "mint-dpop", About: "tokens bound to a key, with a new DPoP proof per request", prepare: (*drive).prepareBound},
		{Name: "exchange", About: "token exchange in two hops: from a delegation to an agent, and on to a sub-agent", prepare: (*drive).prepareExchange},
		{Name: "introspect", About: "repeated introspection of a few tokens", prepare: (*drive).prepareWarm},
		{Name: "introspect-cold", About: "introspection of tokens that are new to the node (needs two nodes)", prepare: (*drive).prepareCold, once: true},
		{Name: "introspect-zipf", About: "introspection of many tokens, where a few get most requests", prepare: (*drive).prepareZipf},
		{Name: "introspect-batch", About: "introspection of many tokens in one request", prepare: (*drive).prepareBatch},
		{Name: "revoke", About: "session revocations, and the time until every other node refuses the token", prepare: (*drive).prepareRevoke, once: true},
		{Name: "fleet", About: "a fleet of agents: mints, several introspections per mint at any node, and some revocations", prepare: (*drive).prepareFleet},
		{Name: "delegations", About: "delegations created through the replicated log", prepare: (*drive).prepareDelegations},
		{
			Name: "churn", About: "mints, introspections and delegations while nodes join and are removed",
			prepare: (*drive).prepareMixed, fault: (*drive).churnNodes, ownNodes: 1,
		},
		{
			Name: "failover", About: "mints, introspections and delegations while the leader is killed and restarted",
			prepare: (*drive).prepareMixed, fault: (*drive).killLeader, ownNodes: 3,
		},
	}
}

func workloadNamed(name string) (*DriveWorkload, error) {
	var names []string
	for _, w := range DriveWorkloads() {
		if w.Name == name {
			return &w, nil
		}
		names = append(names, w.Name)
	}
	return nil, fmt.Errorf("workload is %q; it must be one of %s", name, strings.Join(names, ", "))
}

// use adds operations to the plan.
func (d *drive) use(operations ...load.Operation) {
	d.plan.Operations = append(d.plan.Operations, operations...)
}

func (d *drive) pool(ctx context.Context, count int) (*pool, error) {
	d.Logger.Info("minting tokens in advance", "count", count)
	return d.mintPool(ctx, d.nodes, d.mint(), count)
}

func (d *drive) prepareMint(context.Context) error {
	d.use(d.mint())
	return nil
}

func (d *drive) prepareAsserted(ctx context.Context) error {
	asserted, _, err := d.mintWithKey(ctx)
	d.use(asserted)
	return err
}

func (d *drive) prepareBound(ctx context.Context) error {
	_, bound, err := d.mintWithKey(ctx)
	d.use(bound)
	return err
}

// prepareExchange creates a principal that delegates to the agent, and a sub-agent.
func (d *drive) prepareExchange(ctx context.Context) error {
	const parentSessions = 64
	sub, err := d.addAgent(ctx, d.prefix+"sub-agent")
	if err != nil {
		return err
	}
	principal := d.prefix + "user@deputy.invalid"
	d.track(principalsPath, principal)
	var delegation wire.Delegation
	if err := d.create(ctx, client.Request{Path: delegationsPath, Query: url.Values{"ensure_principal": {"true"}}, Body: wire.DelegationRequest{
		PrincipalID: principal, AgentID: d.agent.ID, Scopes: d.scopes(), Duration: 2 * fixtureSession, Reason: "deputy bench",
	}}, &delegation); err != nil {
		return fmt.Errorf("delegating to %s: %w", d.agent.ID, err)
	}
	var actors []string
	hop := func(name string, agent client.Credentials, tokenType string, subjects []string) load.Operation {
		actors = append([]string{agent.ID}, actors...)
		want := d.claims()
		want.Subject, want.ClientID, want.Actors = principal, agent.ID, actors
		head := post(tokenPath, basicHeader(agent), formHeader)
		form := url.Values{"grant_type": {"urn:ietf:params:oauth:grant-type:token-exchange"}, "subject_token_type": {tokenType}}.Encode()
		return d.grant(name, want, func(call *load.Call) []byte {
			return assemble(call, head, form, "&subject_token=", subjects[call.N/2%uint64(len(subjects))])
		})
	}
	first := hop("exchange, first hop", d.agent, client.TypeDelegation, []string{delegation.ID})
	parents, err := d.mintPool(ctx, d.nodes[:1], first, parentSessions)
	if err != nil {
		return err
	}
	d.use(first, hop("exchange, second hop", sub, client.TypeAccessToken, parents.tokens))
	return nil
}

func (d *drive) prepareWarm(ctx context.Context) error {
	p, err := d.pool(ctx, cmp.Or(d.o.Tokens, DefaultWarmTokens))
	d.use(d.introspect(p.cycle))
	return err
}

// prepareCold gives each node the tokens of another node, because a node caches the tokens that it signs.
func (d *drive) prepareCold(ctx context.Context) (err error) {
	if len(d.nodes) < 2 {
		return errors.New("introspect-cold needs at least two nodes, such as --cluster 2, because a node caches the tokens that it signs")
	}
	pools := make([]*pool, len(d.nodes))
	for i := range pools {
		other := (i + 1) % len(pools)
		if pools[i], err = d.mintPool(ctx, d.nodes[other:other+1], d.mint(), d.o.offers()/len(pools)+2); err != nil {
			return err
		}
	}
	d.use(d.introspect(func(call *load.Call) *string { return pools[call.Node].next(call) }))
	return nil
}

func (d *drive) prepareZipf(ctx context.Context) error {
	count := cmp.Or(d.o.Tokens, DefaultZipfTokens)
	ranks := make([]*rand.Zipf, d.o.Connections)
	for i := range ranks {
		ranks[i] = rand.NewZipf(rand.New(rand.NewPCG(populationSeed, uint64(i))), d.o.Zipf, 1, uint64(count-1))
	}
	p, err := d.pool(ctx, count)
	d.use(d.introspect(func(call *load.Call) *string { return &p.tokens[ranks[call.Connection].Uint64()] }))
	return err
}

func (d *drive) prepareBatch(ctx context.Context) error {
	size := d.o.Batch
	p, err := d.pool(ctx, size*max(1, cmp.Or(d.o.Tokens, DefaultWarmTokens)/size))
	if err != nil {
		return err
	}
	head := post(introspectPath+"/batch", basicHeader(d.application), jsonHeader)
	var requests [][]byte
	for batch := range slices.Chunk(p.tokens, size) {
		requests = append(requests, assemble(new(load.Call), head, `{"tokens":["`, strings.Join(batch, `","`), `"]}`))
	}
	d.use(load.Operation{
		Name:    "introspect, batch",
		Request: func(call *load.Call) []byte { return requests[call.N%uint64(len(requests))] },
		Check: func(_ *load.Call, body []byte) load.Failure {
			if bytes.Count(body, []byte(`"active":true`)) == size {
				return ""
			}
			return cmp.Or(expect(body, `"active":false`), result.ErrorGoodTokenRefused)
		},
	})
	return nil
}

func (d *drive) prepareDelegations(ctx context.Context) error {
	people, err := d.addPopulation(ctx)
	d.use(d.delegate(people))
	return err
}

// prepareMixed mints, introspects and delegates in turn.
func (d *drive) prepareMixed(ctx context.Context) error {
	d.use(d.mint())
	if err := d.prepareWarm(ctx); err != nil {
		return err
	}
	return d.prepareDelegations(ctx)
}
