package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/bench/result"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

// LoadOptions configure Load. The objects stay in the cluster.
type LoadOptions struct {
	Client      *client.Client // with role admin or provisioner
	Agents      int
	Delegations int
	Batch       int // objects in one request
	Concurrency int // requests under way
	Logger      *slog.Logger
}

// Defaults of LoadOptions.
const (
	DefaultLoadBatch       = 1000
	DefaultLoadConcurrency = 4

	maxLoadConcurrency = 64
	loadTimeout        = 2 * time.Minute // of one request, with its retries
	progressEvery      = 5 * time.Second
)

// LoadReport is what loading took.
type LoadReport struct {
	Environment result.Environment `json:"environment"`
	Load        string             `json:"load"`
	Batch       int                `json:"batch"`
	Concurrency int                `json:"concurrency"`
	Stages      []Loaded           `json:"stages"`
}

// Loaded is one kind of object.
type Loaded struct {
	Kind     string                `json:"kind"`
	Created  int                   `json:"created"`
	Existing int                   `json:"existing"`          // were there already, from an earlier load
	Refused  map[identity.Code]int `json:"refused,omitempty"` // for another reason
	Seconds  float64               `json:"seconds"`
	Rate     float64               `json:"rate"` // objects created a second
	Latency  load.Latency          `json:"latency"`
}

// Load puts agents, principals and delegations into a cluster by POST /api/v1/bulk. Agents and principals that
// are there already are counted and left as they are, so that an interrupted load can be taken up again;
// delegations are made anew each time.
func Load(ctx context.Context, o LoadOptions) (*LoadReport, error) {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if err := cmp.Or(
		boundOption("agents", &o.Agents, DefaultScaleAgents, 1, maxScaleObjects),
		boundOption("delegations", &o.Delegations, DefaultScaleDelegations, 1, maxScaleObjects),
		boundOption("batch", &o.Batch, DefaultLoadBatch, 1, wire.MaxBulkItems),
		boundOption("concurrency", &o.Concurrency, DefaultLoadConcurrency, 1, maxLoadConcurrency),
	); err != nil {
		return nil, err
	}
	stages, err := o.load(ctx, newPopulation(o.Agents, o.Delegations, time.Now()).bulkStages(o.Agents, o.Delegations))
	if err != nil {
		return nil, err
	}
	return &LoadReport{
		Environment: environmentOf(), Load: "closed loop over POST /api/v1/bulk", Batch: o.Batch, Concurrency: o.Concurrency, Stages: stages,
	}, nil
}

// bulkStage is one kind of object to load.
type bulkStage struct {
	kind  string
	count int
	add   func(body *wire.Bulk, n int)
}

func (p *population) bulkStages(agents, delegations int) []bulkStage {
	return []bulkStage{
		{"agent", agents, func(b *wire.Bulk, n int) {
			b.Agents = append(b.Agents, wire.AgentRequest{
				Profile: wire.Profile{
					Name: p.agentName(n), Description: fmt.Sprintf("Classifies tickets of queue %d and assigns them", n),
					OwnerGroup: fmt.Sprintf("team-%03d", n%500), AgentType: identity.AgentAutonomous,
				},
				DefaultScopes: populationScopes, MaxSessionDuration: populationSession,
				Groups: []string{fmt.Sprintf("fleet-%02d", n%50)},
			})
		}},
		{"principal", p.principals, func(b *wire.Bulk, n int) {
			b.Principals = append(b.Principals, wire.PrincipalRequest{ID: p.principalID(n), DisplayName: fmt.Sprintf("User %d", n)})
		}},
		{"delegation", delegations, func(b *wire.Bulk, n int) {
			principal, agent := p.pair(n)
			b.Delegations = append(b.Delegations, wire.DelegationRequest{
				PrincipalID: p.principalID(principal), AgentID: p.agentName(agent), Scopes: lentScopes[n%len(lentScopes)],
				Duration: int64(p.lifetime(n) / time.Second), Reason: populationReason,
			})
		}},
	}
}

// load creates the objects of one stage after the other.
func (o *LoadOptions) load(ctx context.Context, stages []bulkStage) ([]Loaded, error) {
	loaded := make([]Loaded, len(stages))
	for i, stage := range stages {
		if err := o.loadStage(ctx, stage, &loaded[i]); err != nil {
			return nil, fmt.Errorf("loading %ss: %w", stage.kind, err)
		}
	}
	return loaded, nil
}

func (o *LoadOptions) loadStage(ctx context.Context, stage bulkStage, l *Loaded) error {
	var lock sync.Mutex
	tally, start, logged := load.NewTally(stage.kind), time.Now(), time.Now()
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(o.Concurrency)
	for from := 0; from < stage.count && running.Err() == nil; from += o.Batch {
		if time.Since(logged) > progressEvery {
			logged = time.Now()
			o.Logger.Info("loading", "kind", stage.kind, "done", from, "of", stage.count)
		}
		group.Go(func() error {
			body := new(wire.Bulk)
			for n := from; n < min(from+o.Batch, stage.count); n++ {
				stage.add(body, n)
			}
			ctx, cancel := context.WithTimeout(running, loadTimeout)
			defer cancel()
			sent := time.Now()
			response, err := o.Client.Bulk(ctx, body, false)
			if err != nil {
				return err
			}
			tally.Record(time.Since(sent), "")
			lock.Lock()
			defer lock.Unlock()
			return l.count(response)
		})
	}
	err := group.Wait()
	l.Kind, l.Seconds, l.Latency = stage.kind, time.Since(start).Seconds(), tally.Summary()
	l.Rate = float64(l.Created) / l.Seconds
	return cmp.Or(err, ctx.Err())
}

// errAllRefused stops a load that achieves nothing.
var errAllRefused = errors.New("every object of a request was refused")

func (l *Loaded) count(response *wire.BulkAnswer) error {
	refused := 0
	for _, item := range response.Items {
		switch item.Code {
		case "":
			l.Created++
		case identity.CodeAlreadyExists:
			l.Existing++
		default:
			if l.Refused == nil {
				l.Refused = make(map[identity.Code]int)
			}
			l.Refused[item.Code]++
			if refused++; refused == len(response.Items) {
				return fmt.Errorf("%w: %s: %s", errAllRefused, item.Pointer, item.Detail)
			}
		}
	}
	return nil
}
