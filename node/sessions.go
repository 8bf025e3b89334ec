package node

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/sessions"
)

const (
	// sessionsCounted is how far a node counts: some hundred milliseconds of one core.
	sessionsCounted = 100_000
	// sessionsPurge is how often a node that mints nothing forgets what has ended.
	sessionsPurge = time.Minute
)

// startedSessions are the sessions of the cluster. This node remembers those that it started.
type startedSessions struct {
	n     *Node
	index *sessions.Index
	since identity.Instant
	// first says that this process began with an empty data folder: there is nothing that it could have forgotten.
	first atomic.Bool
}

func (n *Node) newSessions() *startedSessions {
	t := &startedSessions{
		n: n, index: sessions.NewIndex(n.o.SessionsMiB * mebibyte), since: n.now(),
	}
	factory := promauto.With(n.o.Registerer)
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "deputy_sessions_remembered", Help: "Sessions that this node has started and that have not ended, as far as it remembers them.",
	}, func() float64 { return float64(t.stats().Sessions) })
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "deputy_sessions_bytes", Help: "Memory that those take, at most.",
	}, func() float64 { return float64(t.stats().Bytes) })
	factory.NewCounterFunc(prometheus.CounterOpts{
		Name: "deputy_sessions_dropped_total", Help: "Sessions that were left out of the listing before they had ended, for want of memory.",
	}, func() float64 { return float64(t.stats().DroppedEver) })
	return t
}

func (t *startedSessions) stats() sessions.Stats { return t.index.Stats(t.n.now()) }

// run forgets what has ended.
func (t *startedSessions) run(ctx context.Context) error {
	return every(ctx, sessionsPurge, func() error {
		t.index.Purge(t.n.now())
		return nil
	})
}

// sessionsRequest is what one node asks another. Exactly one of List, Count and ID is set.
type sessionsRequest struct {
	List  bool             `json:"list,omitempty"`
	Count bool             `json:"count,omitempty"`
	ID    string           `json:"id,omitempty"`
	Query api.SessionQuery `json:"query,omitzero"`
}

// sessionsAnswer is what that node says.
type sessionsAnswer struct {
	Page  sessions.Page   `json:"page,omitzero"`
	Found *sessions.Entry `json:"found,omitempty"`
	Count int             `json:"count,omitempty"`
	More  bool            `json:"more,omitempty"` // than Count

	Since        identity.Instant `json:"since"`
	Complete     bool             `json:"complete"`
	Dropped      int              `json:"dropped"`
	DroppedUntil identity.Instant `json:"dropped_until,omitzero"`
}

func (t *startedSessions) serve(_ context.Context, _ cluster.Member, q sessionsRequest) (sessionsAnswer, error) {
	now := t.n.now()
	stats := t.index.Stats(now)
	a := sessionsAnswer{
		Since: t.since, Dropped: stats.Dropped, DroppedUntil: stats.DroppedUntil,
		Complete: stats.Dropped == 0 && (t.first.Load() || now >= t.since+identity.MaxSessionSeconds*1000),
	}
	query := sessions.Query{Agent: q.Query.Agent, Principal: q.Query.Principal, Spellings: q.Query.Spellings, After: q.Query.After, Limit: q.Query.Limit, Now: now}
	if q.Query.Active {
		query.Dead = func(handles []identity.Handle) bool { return t.n.revoked.Revoked(handles...) }
	}
	switch {
	case q.List:
		a.Page = t.index.List(query)
	case q.Count:
		a.Count, a.More = t.index.Count(query, sessionsCounted)
	default:
		if found, ok := t.index.Get(q.ID, now); ok {
			a.Found = &found
		}
	}
	return a, nil
}

// ask sends a request to every member and passes each answer to take, one at a time. The result also lists members that
// failed, and removed members whose tokens may still be valid.
func (t *startedSessions) ask(ctx context.Context, q sessionsRequest, take func(member string, a *sessionsAnswer)) []api.SessionNode {
	var mu sync.Mutex
	asked := gather(ctx, t.n, askWait, askWaitDead, func(ctx context.Context, member string) api.SessionNode {
		a, failure := t.n.rpc.sessions.ask(ctx, member, q)
		if failure == "" {
			mu.Lock()
			defer mu.Unlock()
			take(member, &a)
		}
		return api.SessionNode{ID: member, Error: failure, Since: a.Since, Complete: a.Complete, Dropped: a.Dropped, DroppedUntil: a.DroppedUntil}
	})
	asked = append(asked, t.leftBehind()...)
	slices.SortFunc(asked, func(x, y api.SessionNode) int { return strings.Compare(x.ID, y.ID) })
	return asked
}

// leftBehind are the removed members whose tokens may still be good: a key is listed until its last token has ended, or
// until it is revoked.
func (t *startedSessions) leftBehind() (nodes []api.SessionNode) {
	view := t.n.fsm.View()
	keys := map[string]bool{}
	for _, k := range view.SigningKeys() {
		keys[k.Node] = true
	}
	for _, m := range view.AllMembers() {
		if !m.Removed.IsZero() && keys[m.ID] {
			nodes = append(nodes, api.SessionNode{ID: m.ID, Error: "it was removed from the cluster, and its tokens may still be valid"})
		}
	}
	return nodes
}

// List asks every node, and makes one page of what they answer.
func (t *startedSessions) List(ctx context.Context, q api.SessionQuery) (sessions.Page, []api.SessionNode) {
	var pages []sessions.Page
	asked := t.ask(ctx, sessionsRequest{List: true, Query: q}, func(member string, a *sessionsAnswer) {
		for i := range a.Page.Sessions {
			a.Page.Sessions[i].Node = member
		}
		pages = append(pages, a.Page)
	})
	return sessions.Merge(pages, q.Limit), asked
}

// Find asks this node, and then all others where it does not know the session.
func (t *startedSessions) Find(ctx context.Context, id string) (session sessions.Entry, found bool, asked []api.SessionNode) {
	if session, found = t.index.Get(id, t.n.now()); found {
		session.Node = t.n.id
		return session, true, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	asked = t.ask(ctx, sessionsRequest{ID: id}, func(member string, a *sessionsAnswer) {
		if a.Found != nil {
			session, found = *a.Found, true
			session.Node = member
			cancel() // no other member has it
		}
	})
	return session, found, asked
}

// Count asks every node how many there are.
func (t *startedSessions) Count(ctx context.Context, q api.SessionQuery) (n int, more bool, asked []api.SessionNode) {
	asked = t.ask(ctx, sessionsRequest{Count: true, Query: q}, func(_ string, a *sessionsAnswer) {
		n, more = n+a.Count, more || a.More
	})
	return n, more, asked
}
