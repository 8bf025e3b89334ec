package node

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/proofs"
	"github.com/deputy-id/deputy/test/virtualtime"
)

// keeperWorld is a cluster of nothing but memories. Every node has the same table of members.
type keeperWorld struct {
	clock   atomic.Int64 // as an identity.Instant
	index   uint64
	members []*identity.Member

	mu    sync.Mutex
	nodes map[string]*oneTime
	down  sync.Map // they answer nothing
	older sync.Map // they know no such question
	calls atomic.Int64

	started byte // so many processes
}

func (w *keeperWorld) Index() uint64                  { return w.index }
func (w *keeperWorld) Time() identity.Instant         { return identity.Instant(w.clock.Load()) }
func (w *keeperWorld) pass(d time.Duration)           { w.clock.Add(d.Milliseconds()) }
func (w *keeperWorld) LeaseBound() time.Duration      { return 10 * time.Second }
func (w *keeperWorld) AllMembers() []*identity.Member { return w.members }
func (w *keeperWorld) Member(id string) (*identity.Member, bool) {
	for _, m := range w.members {
		if m.ID == id {
			return m, true
		}
	}
	return nil, false
}

// newKeeperWorld has so many nodes that have always been there.
func newKeeperWorld(size int) *keeperWorld {
	w := &keeperWorld{nodes: map[string]*oneTime{}}
	w.clock.Store(1_790_000_000_000)
	for range size {
		w.join()
	}
	w.pass(time.Hour)
	return w
}

func (w *keeperWorld) join() string {
	id := fmt.Sprintf("n%d", len(w.members)+1)
	w.index++
	w.members = append(w.members, &identity.Member{ID: id, Joined: w.Time()})
	w.start(id)
	return id
}

func (w *keeperWorld) present() (n int) {
	for _, m := range w.members {
		if m.Removed.IsZero() {
			n++
		}
	}
	return n
}

func (w *keeperWorld) remove(id string) {
	w.index++
	for i, m := range w.members {
		if m.ID == id {
			gone := *m
			gone.Removed = w.Time()
			w.members[i] = &gone
		}
	}
	w.down.Store(id, true)
}

// start gives a node an empty memory.
func (w *keeperWorld) start(id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.started++
	w.nodes[id] = &oneTime{
		id: id, view: func() memberTable { return w }, now: w.Time, call: w.call,
		memory: proofs.NewMemory(proofs.NewReplay(10_000), proofs.NewNonces(id, [32]byte{w.started}), w.Time()),
	}
}

func (w *keeperWorld) call(ctx context.Context, member, method string, body []byte) ([]byte, error) {
	w.mu.Lock()
	node := w.nodes[member]
	w.mu.Unlock()
	w.calls.Add(1)
	_, down := w.down.Load(member)
	_, older := w.older.Load(member)
	switch {
	case down:
		<-ctx.Done()
		return nil, fmt.Errorf("%w: %w", cluster.ErrOutcomeUnknown, ctx.Err())
	case older:
		return nil, fmt.Errorf("%w %q", cluster.ErrUnknownMethod, method)
	}
	uses, err := decode[[]wireUse](body, nil)
	if err != nil {
		return nil, err
	}
	return node.serve(ctx, cluster.Member{}, uses)
}

func (w *keeperWorld) assertion(jti string) proofs.Use {
	a := proofs.Assertion{ClientID: "a", JTI: jti, IssuedAt: w.Time(), Expires: w.Time().Add(time.Minute)}
	return a.Use()
}

func (w *keeperWorld) proof(jti, nonce string) proofs.Use {
	p := proofs.Proof{Thumbprint: "a", JTI: jti, Nonce: nonce, IssuedAt: w.Time()}
	return p.Use()
}

func (w *keeperWorld) use(node string, u proofs.Use) proofs.Verdict {
	return w.nodes[node].Use(u, w.Time())
}

func names(keepers []keeper) (ids []string) {
	for _, k := range keepers {
		ids = append(ids, k.id)
	}
	return ids
}

func TestAssertionIsGoodOnceInTheWholeCluster(t *testing.T) {
	for size := 1; size <= 8; size++ {
		w := newKeeperWorld(size)
		for _, first := range w.members {
			use := w.assertion("used first at " + first.ID)
			require.Equal(t, proofs.Fresh, w.use(first.ID, use), "%s of %d", first.ID, size)
			for _, m := range w.members {
				require.Equal(t, proofs.Used, w.use(m.ID, use), "at %s of %d, then at %s", first.ID, size, m.ID)
			}
		}
		if size == 1 {
			require.Zero(t, w.calls.Load(), "a node that is alone asks nobody")
		}
	}
}

func TestOfTwoThatRaceAtMostOneWins(t *testing.T) {
	w := newKeeperWorld(3)
	won := 0
	for n := range 300 {
		use := w.assertion(fmt.Sprint(n))
		verdicts := make([]proofs.Verdict, 3)
		var racing sync.WaitGroup
		for i, m := range w.members {
			racing.Go(func() { verdicts[i] = w.use(m.ID, use) })
		}
		racing.Wait()
		fresh := 0
		for _, v := range verdicts {
			switch v {
			case proofs.Fresh:
				fresh++
			case proofs.Used:
			default:
				t.Errorf("verdict %d of a race", v)
			}
		}
		require.LessOrEqual(t, fresh, 1)
		won += fresh
	}
	t.Logf("%d of 300 races had a winner", won)
}

func TestMajorityOfTheKeepersIsEnoughAndNeeded(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		w := newKeeperWorld(3)
		w.down.Store("n3", true)
		use := w.assertion("one is down")
		require.Equal(t, proofs.Fresh, w.use("n1", use))
		require.Equal(t, proofs.Used, w.use("n2", use))

		w.down.Store("n2", true)
		begun := time.Now()
		require.Equal(t, proofs.Undecided, w.use("n1", w.assertion("two are down")))
		require.Equal(t, useWait, time.Since(begun))
		time.Sleep(time.Minute) // for the calls that hang
	})
}

// A node that restarted has forgotten what it had seen, and says so.
func TestRestartedKeeperDoesNotVouchForThePast(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		w := newKeeperWorld(3)
		w.down.Store("n3", true)
		use := w.assertion("before the restart")
		require.Equal(t, proofs.Fresh, w.use("n1", use))
		w.pass(2 * time.Second)
		w.start("n2")
		w.down.Delete("n3") // it has heard of nothing
		require.Equal(t, proofs.Used, w.use("n2", use))
		require.Equal(t, proofs.Used, w.use("n3", use))

		use = w.assertion("used at n1 and n3")
		w.down.Store("n2", true)
		require.Equal(t, proofs.Fresh, w.use("n1", use))
		w.down.Store("n1", true)
		w.down.Delete("n2")
		w.pass(2 * time.Second)
		w.start("n3")
		require.Equal(t, proofs.Undecided, w.use("n2", use), "the one that knows is down")
		require.Equal(t, proofs.Fresh, w.use("n2", w.assertion("after the restart")))
		w.start("n2")
		require.Equal(t, proofs.Unknown, w.use("n2", use), "two have forgotten")
		time.Sleep(time.Minute) // for the calls that hang
	})
}

// Until all nodes are upgraded an assertion is good once at each older one, as it was.
func TestOlderKeepersDoNotStandInTheWay(t *testing.T) {
	w := newKeeperWorld(3)
	w.older.Store("n2", true)
	w.older.Store("n3", true)
	use := w.assertion("one node is upgraded")
	require.Equal(t, proofs.Fresh, w.use("n1", use))
	require.Equal(t, proofs.Used, w.use("n1", use))
	w.older.Delete("n2")
	use = w.assertion("two are")
	require.Equal(t, proofs.Fresh, w.use("n1", use))
	require.Equal(t, proofs.Used, w.use("n2", use))
	require.Equal(t, proofs.Unknown, w.use("n1", w.proof("j", "AAAAAAAAAAAAAAAAAAAAAA")), "an older node's nonce")
}

func TestProofIsJudgedByTheNodeOfItsNonce(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		w := newKeeperWorld(3)
		use := w.proof("j", w.nodes["n1"].Nonce(w.Time()))
		require.Equal(t, proofs.Fresh, w.use("n2", use))
		require.EqualValues(t, 1, w.calls.Load())
		for _, m := range w.members {
			require.Equal(t, proofs.Used, w.use(m.ID, use))
		}
		w.calls.Store(0)
		require.Equal(t, proofs.Fresh, w.use("n1", w.proof("k", w.nodes["n1"].Nonce(w.Time()))))
		require.Zero(t, w.calls.Load(), "the node's own nonce")

		w.down.Store("n1", true)
		begun := time.Now()
		require.Equal(t, proofs.Undecided, w.use("n2", w.proof("l", w.nodes["n1"].Nonce(w.Time()))))
		require.Equal(t, useWait, time.Since(begun))
		w.down.Delete("n1")
		w.older.Store("n1", true)
		require.NotEqual(t, proofs.Fresh, w.use("n2", w.proof("m", w.nodes["n1"].Nonce(w.Time()))), "it was put back to an older build")
		w.older.Delete("n1")
		w.start("n1")
		require.Equal(t, proofs.Unknown, w.use("n2", use), "it restarted")
		w.remove("n1")
		require.Equal(t, proofs.Unknown, w.use("n2", w.proof("n", w.nodes["n1"].Nonce(w.Time()))))
		require.Equal(t, proofs.Unknown, w.use("n2", w.proof("o", "AAAAAAAAAAAAAAAAAAAAAA.nobody")))
		time.Sleep(time.Minute) // for the calls that hang
	})
}

// Members come, go and restart while an assertion is good, and new ones are always taken.
func TestChangesOfTheMembersLetNothingThroughTwice(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newKeeperWorld(rapid.IntRange(1, 6).Draw(t, "size"))
		anybody := func(label string) string {
			return rapid.SampledFrom(slices.DeleteFunc(slices.Clone(w.members), func(m *identity.Member) bool { return !m.Removed.IsZero() })).Draw(t, label).ID
		}
		var used []proofs.Use
		for n := range rapid.IntRange(1, 12).Draw(t, "changes") {
			use := w.assertion(fmt.Sprint(n))
			require.Equal(t, proofs.Fresh, w.use(anybody("first"), use))
			used = append(used, use)
			w.pass(time.Duration(rapid.IntRange(1, 20_000).Draw(t, "passes")) * time.Millisecond)
			switch rapid.IntRange(0, 2).Draw(t, "change") {
			case 0:
				w.join()
			case 1:
				w.start(anybody("restarts"))
			case 2:
				if id := anybody("leaves"); w.present() > 1 {
					w.remove(id)
				}
			}
			for _, use := range used {
				if w.Time() < use.Until {
					require.NotEqual(t, proofs.Fresh, w.use(anybody("again"), use))
				}
			}
		}
	})
}

// An identity assertion grant may be good for ten minutes, and the clocks of its issuer and of this server may differ.
func TestLongestStatementIsGoodOnceAlthoughTheKeepersChanged(t *testing.T) {
	w := newKeeperWorld(7)
	var grants []proofs.Use
	for i := range 20 { // each asks others
		grant := proofs.IdentityGrant{JTI: fmt.Sprint(i), IssuedAt: w.Time(), Expires: w.Time().Add(proofs.MaxGrantLifetime + proofs.Skew)}
		grants = append(grants, grant.Use())
		require.Equal(t, proofs.Fresh, w.nodes["n1"].Use(grants[i], w.Time()))
	}
	w.pass(time.Second)
	w.remove("n1")
	w.remove("n2")
	w.pass(proofs.MaxGrantLifetime + 2*proofs.Skew - 2*time.Second)
	for _, grant := range grants {
		require.NotEqual(t, proofs.Fresh, w.nodes["n7"].Use(grant, w.Time()))
	}
}

func TestKeepersAreTheOldestMembers(t *testing.T) {
	w := newKeeperWorld(0)
	for size, want := range [][]string{nil, {"n1"}, {"n1"}, {"n1", "n2", "n3"}, {"n1", "n2", "n3"}, {"n1", "n2", "n3", "n4", "n5"}, {"n1", "n2", "n3", "n4", "n5"}} {
		require.Equal(t, want, names(keepersAt(w.members, w.Time())), "%d members", size)
		w.join()
	}
	w.pass(time.Hour)
	list := tenuresSince(w.members, w.Time().Add(-tenuresBack))
	require.Len(t, list, 1, "nothing has changed lately")
	w.remove("n2")
	list = tenuresSince(w.members, w.Time().Add(-tenuresBack))
	require.Equal(t, []string{"n1", "n2", "n3", "n4", "n5"}, names(list[0].keepers))
	require.Equal(t, w.Time(), list[0].until)
	require.Equal(t, []string{"n1", "n3", "n4", "n5", "n6"}, names(list[1].keepers))
	require.Len(t, stillAsked(list, w.Time(), w), 2)
	require.Len(t, stillAsked(list, w.Time().Add(time.Minute), w), 1)
}
