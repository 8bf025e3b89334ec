package node

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/proofs"
)

const (
	// usesRemembered bounds the memory of one node, in which an entry takes 32 to 64 bytes, for as long as its statement is
	// good. Keepers remember the assertions of the whole cluster.
	usesRemembered = 2 << 20
	// useWait is how long a statement waits for the nodes that know of its use. A busy machine may take a second.
	useWait = 2 * time.Second
	// slowKeeper is when the keepers that were not needed are asked as well.
	slowKeeper = 10 * time.Millisecond
)

// memberTable is what fsm.View says of members.
type memberTable interface {
	Index() uint64
	Time() identity.Instant
	LeaseBound() time.Duration
	Member(id string) (*identity.Member, bool)
	AllMembers() []*identity.Member
}

// oneTime has each client assertion and DPoP proof accepted once in the whole cluster, with no write to the log.
// DESIGN.md has the reasons.
type oneTime struct {
	id     string
	memory *proofs.Memory // this node's own
	view   func() memberTable
	now    func() identity.Instant
	call   func(ctx context.Context, member, method string, body []byte) ([]byte, error)

	tenures  atomic.Pointer[knownTenures]
	batchers sync.Map // member → *useBatcher
}

func (n *Node) newOneTime() *oneTime {
	o := &oneTime{
		id: n.id, call: n.cluster.Call,
		view: func() memberTable { return n.fsm.View() },
		now:  n.now,
	}
	// Clients count in whole seconds. What was issued in the second in which this process began may have been used at the
	// one before it, if there was one.
	since := o.now() / 1000 * 1000
	if n.cluster.HasState() {
		since += 1000
	}
	o.memory = proofs.NewMemory(proofs.NewReplay(usesRemembered), proofs.NewNonces(o.id, [32]byte(randomBytes(32))), since)
	return o
}

// Nonce is what the next DPoP proof must hold.
func (o *oneTime) Nonce(now identity.Instant) string { return o.memory.Nonce(now) }

// Use answers proofs.Fresh to the first use of a statement, and to no other at whichever node.
func (o *oneTime) Use(u proofs.Use, now identity.Instant) proofs.Verdict {
	if !u.Issued.IsZero() {
		return o.agree(u, now)
	}
	node := proofs.NonceNode(u.Nonce)
	if node == o.id {
		return o.memory.Use(u, now)
	}
	if m, ok := o.view().Member(node); !ok || !m.Removed.IsZero() {
		return proofs.Unknown
	}
	u.Nonce = strings.Clone(u.Nonce) // it shares the memory of the whole proof, and may wait for long
	answers := make(chan answer, 1)
	o.batcher(node).ask(question{u, answers})
	timeout := time.NewTimer(useWait)
	defer timeout.Stop()
	select {
	case a := <-answers:
		return a.verdict
	case <-timeout.C:
		return proofs.Undecided
	}
}

// agree asks the keepers until a majority has agreed or can't any more.
func (o *oneTime) agree(u proofs.Use, now identity.Instant) proofs.Verdict {
	b := ballot{tenures: o.tenuresFor(u.Issued)}
	if len(b.tenures) == 0 {
		return proofs.Undecided // this node has yet to read who its members are
	}
	var others []string
	for _, k := range b.keepers() {
		switch {
		case k.id == o.id:
			own := o.memory.Use(u, now)
			if own == proofs.Used {
				return own // a replay at the same node costs the others nothing
			}
			b.add(answer{member: k.id, verdict: own})
		case k.removed.IsZero():
			others = append(others, k.id)
		case u.Issued >= k.removed:
			b.add(answer{member: k.id, verdict: proofs.Fresh}) // it can't have been asked
		default:
			b.add(answer{member: k.id, verdict: proofs.Unknown})
		}
	}
	if verdict, done := b.result(); done {
		return verdict
	}
	return o.collect(&b, u, others)
}

// collect asks as many others as are needed, and the rest where one of these doesn't agree or is slow.
func (o *oneTime) collect(b *ballot, u proofs.Use, others []string) proofs.Verdict {
	answers := make(chan answer, len(others))
	turn, asked := int(u.Key[0]), 0 // each has its share
	ask := func(n int) {
		for ; asked < n; asked++ {
			o.batcher(others[(turn+asked)%len(others)]).ask(question{u, answers})
		}
	}
	ask(min(b.missing(), len(others)))
	slow, timeout := time.NewTimer(slowKeeper), time.NewTimer(useWait)
	defer slow.Stop()
	defer timeout.Stop()
	var older []answer
	for received := 0; received < len(others); {
		select {
		case a := <-answers:
			received++
			if a.older {
				older = append(older, answer{member: a.member, verdict: proofs.Fresh})
			} else {
				b.add(a)
			}
			if verdict, done := b.result(); done {
				return verdict
			}
			if a.verdict != proofs.Fresh {
				ask(len(others))
			}
		case <-slow.C:
			ask(len(others))
		case <-timeout.C:
			return b.with(older)
		}
	}
	return b.with(older)
}

func (o *oneTime) batcher(member string) *useBatcher {
	if l, ok := o.batchers.Load(member); ok {
		return l.(*useBatcher)
	}
	l, _ := o.batchers.LoadOrStore(member, &useBatcher{member: member, call: o.call})
	return l.(*useBatcher)
}

// serve answers another member for this node's memory.
func (o *oneTime) serve(_ context.Context, _ cluster.Member, uses []wireUse) (raw, error) {
	if len(uses) > usesTogether {
		return nil, fmt.Errorf("%d one-time statements at once; at most %d are allowed", len(uses), usesTogether)
	}
	now := o.now()
	verdicts := make([]byte, len(uses))
	for i := range uses {
		verdicts[i] = byte(o.memory.Use(uses[i].use(), now))
	}
	return verdicts, nil
}
