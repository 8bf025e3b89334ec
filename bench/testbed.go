package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/bench/result"
)

// testbed is what every benchmark over HTTP works on.
type testbed struct {
	*servers
	*fixture
	serverCPUs, generatorCPUs []int // empty unless pinned
	cleanups                  []func()
}

// run builds the testbed, calls measure, completes its result, and removes everything again.
func (o setup) run(ctx context.Context, measure func(context.Context, *testbed) (*result.Result, error)) (r *result.Result, err error) {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	b := new(testbed)
	cpus, err := allowedCPUs()
	if err != nil {
		return nil, err
	}
	if last := len(cpus) - 1; o.pinned && last > 0 { // interrupts favour the first core, so the server gets the last
		b.serverCPUs, b.generatorCPUs = cpus[last:], cpus[:last]
		o.cpus = [][]int{b.serverCPUs, b.generatorCPUs}
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(last))
	}
	unpin, err := pin(b.generatorCPUs)
	defer unpin()
	if err != nil {
		return nil, err
	}
	o.Logger.Info("preparing the nodes")
	if b.servers, err = startServers(ctx, o); err != nil {
		return nil, err
	}
	b.fixture = newFixture(b.Client, b.own == nil)
	defer func() {
		for _, cleanup := range slices.Backward(b.cleanups) {
			cleanup()
		}
		if b.own == nil {
			err = errors.Join(err, b.remove(ctx))
		}
		err = errors.Join(err, b.close())
	}()
	if err := b.install(ctx, o.alg); err != nil {
		return nil, err
	}
	r, err = measure(ctx, b)
	if r == nil {
		return nil, err
	}
	return r, errors.Join(err, b.complete(r, ctx.Err() != nil))
}

// complete fills in the parts that all results share.
func (b *testbed) complete(r *result.Result, interrupted bool) (err error) {
	r.Runs, r.Interrupted = 1, interrupted
	r.Verdict.Valid = len(r.Verdict.Reasons) == 0
	r.Environment = environmentOf()
	e := &r.Environment
	e.ServerCPUs, e.GeneratorCPUs, e.Pinned = b.serverCPUs, b.generatorCPUs, b.serverCPUs != nil
	if b.own != nil && !e.Pinned {
		note(r, "the servers and the generator share the CPUs")
	}
	if b.count > 0 {
		e.Fsync, err = MeasureFsync(b.dir, "data folders of the run's own nodes")
	}
	return err
}

func (b *testbed) onClose(cleanup func()) { b.cleanups = append(b.cleanups, cleanup) }

// generator returns a generator that ends with the testbed.
func (b *testbed) generator(plan load.Plan) (*load.Generator, error) {
	g, err := load.NewGenerator(plan)
	if err == nil {
		b.onClose(g.Close)
	}
	return g, err
}

// probe sends one request. It finds a refusal before the measurement, and the sizes that the ceilings copy.
func (b *testbed) probe(ctx context.Context, op load.Operation) (*result.Exchange, error) {
	conn := load.Conn{Node: b.nodes[0]}
	defer conn.Close()
	var call load.Call
	request := op.Request(&call)
	response, err := conn.Do(ctx, request)
	if err != nil {
		return nil, fmt.Errorf("probing %s: %w", conn.Node.Address, err)
	}
	if failure := op.Verify(&call, response.Status, response.Body); failure != "" {
		return nil, fmt.Errorf("probing %s: %s: %.300s", conn.Node.Address, failure, response.Body)
	}
	return &result.Exchange{
		Request: len(request), Response: len(response.Head) + len(response.Body), Body: len(response.Body),
		Token: cmp.Or(len(tokenIn(response.Body)), b.tokenBytes),
	}, nil
}

// profile starts CPU profiles of own nodes, unless path is empty. The first node's goes to path, and the others' to path.ID.
func profile(ctx context.Context, path string, nodes []*ownNode, length time.Duration) (wait func() error) {
	var group errgroup.Group
	if path == "" {
		return group.Wait
	}
	for i, n := range nodes {
		file := path
		if i > 0 {
			file += "." + n.spec.ID
		}
		group.Go(func() error {
			url := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%d", n.spec.Listen.Ops, max(1, int(length.Seconds())))
			profile, err := fetch(ctx, url, length+stopTimeout)
			if err != nil {
				return fmt.Errorf("profiling %s: %w", n.spec.ID, err)
			}
			return os.WriteFile(file, profile, 0o600)
		})
	}
	return group.Wait
}
