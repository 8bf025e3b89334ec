package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// compareEvery is how often a node compares its state with its witnesses' once they have confirmed it.
	compareEvery = 4 * time.Second
	// witnessWait bounds the wait for a member that is dead, cut off or behind.
	witnessWait = time.Second
	// minWitnesses is the smallest group in which a majority can outvote one member.
	minWitnesses = 3
)

// Digest summarises a state machine at one index: a number for each of its parts.
type Digest = map[string]uint64

// differences lists the parts that both digests have, with different values.
func differences(a, b Digest) (parts []string) {
	for part, sum := range a {
		if other, ok := b[part]; ok && other != sum {
			parts = append(parts, part)
		}
	}
	slices.Sort(parts)
	return parts
}

// agreement is what this node knows about how its state compares with the others'.
type agreement struct {
	confirmed atomic.Bool // the last comparison let this node rely on its state
	attested  atomic.Bool // another member has had the same digest since this process started
	dispute   atomic.Pointer[dispute]
	due       atomic.Int64 // boot time of the next comparison
	ticks     chan uint64  // indexes to compare in the background
}

// dispute is a difference that no majority has decided. A dissenter's silence does not end it.
type dispute struct {
	dissenters []string
	err        error
}

// digestAnswer is a witness's digest.
type digestAnswer struct {
	Digest   Digest `json:"digest"`
	Attested bool   `json:"attested"`
}

// Suspect returns why this node's state may be wrong, as opposed to old: it is in quarantine, or in a dispute.
func (n *Node) Suspect() error {
	err := n.checkQuarantine()
	if d := n.agreement.dispute.Load(); err == nil && d != nil {
		return d.err
	}
	return err
}

// ConfirmState returns nil if this node may rely on its state at index, which is a tick that it has applied. Every lease
// round calls it.
//
// The first call waits for the comparison, because a state that came from a damaged disk must never answer. Later
// comparisons run in the background, so that a slow member delays no lease.
func (n *Node) ConfirmState(ctx context.Context, index uint64) error {
	if err := n.checkQuarantine(); err != nil {
		return err
	}
	if !n.agreement.confirmed.Load() {
		return n.compareState(ctx, index)
	}
	if int64(BootTime()) >= n.agreement.due.Load() {
		select {
		case n.agreement.ticks <- index:
		default:
		}
	}
	return nil
}

func (n *Node) keepComparing(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case index := <-n.agreement.ticks:
			if err := n.compareState(ctx, index); err != nil {
				n.logger.Debug("comparing the state with the other members", "error", err)
			}
		}
	}
}

func (n *Node) compareState(ctx context.Context, index uint64) error {
	own, ok := n.o.Digest(index)
	if !ok {
		return fmt.Errorf("this node has no digest of index %d to compare", index)
	}
	p := n.pollDigests(ctx, index, own)
	if err := errors.Join(ctx.Err(), n.checkQuarantine()); err != nil {
		return err
	}
	switch p.verdict() {
	case outvoted:
		return n.quarantine(LossDiverged, p.describe(index)+", and they are the majority")
	case disputed:
		n.agreement.confirmed.Store(false)
		if dissenters := p.dissenters(); dissenters != nil {
			err := errors.New(p.describe(index) + ", and no majority decides; start the other members, or stop the damaged one and restart the intact one")
			if n.agreement.dispute.Swap(&dispute{dissenters, err}) == nil {
				n.logger.Error("this node answers no client until the difference is decided", "error", err)
			}
		}
		return cmp.Or(n.Suspect(), errors.New("this node's state was disputed a moment ago"))
	case unwitnessed:
		return fmt.Errorf("no other member has confirmed this node's state at index %d", index)
	}
	if p.count(own) > 1 {
		n.agreement.attested.Store(true)
	}
	n.agreement.dispute.Store(nil)
	n.agreement.confirmed.Store(true)
	n.agreement.due.Store(int64(BootTime() + compareEvery))
	return nil
}

// witnesses are the members that judge a node's state and remember its progress: the voters, and others where fewer than three
// vote. The list may include this node.
func (n *Node) witnesses() (ids []string, soleVoter bool) {
	config, _, _ := configuration(n.raft.Load()) // empty at a node that has just joined
	for _, s := range config.Servers {
		if s.Suffrage == raft.Voter {
			ids = append(ids, string(s.ID))
		}
	}
	soleVoter = len(ids) == 1 && ids[0] == n.o.NodeID
	for _, m := range n.roster.members() {
		if len(ids) < minWitnesses && !slices.Contains(ids, m.ID) {
			ids = append(ids, m.ID)
		}
	}
	return ids, soleVoter
}

// pollDigests asks the witnesses until a majority agrees on a digest, or all have answered or timed out.
func (n *Node) pollDigests(ctx context.Context, index uint64, own Digest) *poll {
	type answer struct {
		member string
		digestAnswer
		err error
	}
	ids, soleVoter := n.witnesses()
	p := &poll{own: own, size: len(ids), digests: map[string]Digest{}, supported: soleVoter}
	if d := n.agreement.dispute.Load(); d != nil {
		p.awaited = slices.DeleteFunc(slices.Clone(d.dissenters), func(id string) bool { return !slices.Contains(ids, id) })
	}
	if i := slices.Index(ids, n.o.NodeID); i >= 0 {
		p.digests[n.o.NodeID], ids = own, slices.Delete(ids, i, i+1)
	}
	answers := make(chan answer, len(ids))
	for _, id := range ids {
		go func() {
			// The question also reports this node's progress, so it goes on after a majority has answered.
			digest, err := n.askDigest(context.WithoutCancel(ctx), id, index)
			answers <- answer{id, digest, err}
		}()
	}
	for range ids {
		switch a := <-answers; {
		case errors.Is(a.err, ErrUnknownMethod): // the first release has no digest, and abstains
			p.size, p.supported = p.size-1, true
		case a.err == nil:
			p.digests[a.member], p.supported = a.Digest, true
			if n.agreement.attested.Load() && !a.Attested {
				p.doubted = append(p.doubted, a.member)
			}
		}
		if p.majority() != nil {
			break
		}
	}
	return p
}

func (n *Node) askDigest(ctx context.Context, member string, index uint64) (digest digestAnswer, err error) {
	ctx, cancel := context.WithTimeout(ctx, witnessWait)
	defer cancel()
	if err := n.greet(ctx, member); err != nil {
		return digest, err
	}
	answer, err := n.client.call(ctx, member, methodDigest, encodeIndex(index))
	if err == nil {
		err = json.Unmarshal(answer, &digest)
	}
	return digest, err
}

func (n *Node) serveDigest(ctx context.Context, from Member, body []byte) ([]byte, error) {
	index, err := decodeIndex(body)
	if err := errors.Join(err, n.checkQuarantine()); err != nil {
		return nil, err
	}
	n.watermarks.raise(from.ID, index)
	if err := n.o.Applied.WaitApplied(ctx, index); err != nil {
		return nil, err
	}
	digest, ok := n.o.Digest(index)
	if !ok {
		return nil, fmt.Errorf("no digest of index %d", index)
	}
	return json.Marshal(digestAnswer{digest, n.agreement.attested.Load()})
}

// poll holds the witnesses' digests at one index.
type poll struct {
	own       Digest
	size      int               // witnesses, without those that abstain
	digests   map[string]Digest // by witness
	supported bool              // another witness has answered, or this node needs none to commit
	awaited   []string          // dissenters of the open dispute
	doubted   []string          // witnesses that no member has agreed with, unlike this node; only as a majority do they count against it
}

type verdict int

const (
	agreed      verdict = iota // a majority has this node's digest, or no witness that answered has another
	outvoted                   // a majority has another digest
	disputed                   // digests differ, and none has a majority
	unwitnessed                // no witness has answered
)

func (p *poll) verdict() verdict {
	switch majority := p.majority(); {
	case majority != nil && differences(p.own, majority) == nil:
		return agreed
	case majority != nil && p.size > 1: // one witness alone outvotes no member
		return outvoted
	case p.dissenters() != nil, slices.ContainsFunc(p.awaited, func(id string) bool { return p.digests[id] == nil }):
		return disputed
	case p.supported:
		return agreed
	}
	return unwitnessed
}

func (p *poll) dissenters() (ids []string) {
	for id, digest := range p.digests {
		if differences(p.own, digest) != nil && !slices.Contains(p.doubted, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// majority returns the digest that more than half of the witnesses have, or nil.
func (p *poll) majority() Digest {
	for _, digest := range p.digests {
		if 2*p.count(digest) > p.size {
			return digest
		}
	}
	return nil
}

func (p *poll) count(digest Digest) (same int) {
	for _, other := range p.digests {
		if differences(digest, other) == nil {
			same++
		}
	}
	return same
}

func (p *poll) describe(index uint64) string {
	var members, parts []string
	for _, id := range slices.Sorted(maps.Keys(p.digests)) {
		if differing := differences(p.own, p.digests[id]); differing != nil {
			members, parts = append(members, id), append(parts, differing...)
		}
	}
	slices.Sort(parts)
	return fmt.Sprintf("this node's %s at index %d differ from those of %s", strings.Join(slices.Compact(parts), ", "), index, strings.Join(members, ", "))
}
