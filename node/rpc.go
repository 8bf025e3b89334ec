package node

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/receipt"
)

// raw is a body that travels as it is. A method without a request or a response uses a nil raw.
type raw = []byte

// methods is the protocol between members. Nodes of two versions call each other, so released names and fields never change.
type methods struct {
	// The leader serves these.
	tick       method[raw, uint64]
	admit      method[joinRequest, joinAnswer]
	readmit    method[identity.Member, raw]
	publishKey method[identity.SigningKey, uint64]
	retireKey  method[raw, uint64]
	settle     method[raw, settleAnswer]

	fenceProgress method[fenceQuery, wire.Fence]

	// Every member serves these.
	status     method[raw, api.NodeStatus]
	clock      method[raw, identity.Instant]
	gossipKeys method[uint64, raw]
	mayLead    method[raw, raw]
	sessions   method[sessionsRequest, sessionsAnswer]
	policyHits method[hitsRequest, api.NodeHits]
	audit      method[trailRequest, trailAnswer]
	checkpoint method[audit.Checkpoint, raw]

	gatewayReport   method[receipt.Query, receipt.Report]
	gatewayPresence method[[]string, *receipt.Presence]
}

// The callers of these methods encode their own requests.
const (
	methodForward = "forward"  // a client's write, with the client's own credential
	methodDeny    = "deny"     // handles that are revoked, and perhaps not yet committed
	methodFence   = "fence"    // a committed change that every member must apply
	methodOneTime = "one-time" // uses of one-time statements
)

// API is the part of the HTTP API that other members reach through this node.
type API interface {
	ServeForwarded(ctx context.Context, request []byte) ([]byte, error)
	OwnPolicyHits(policy string) api.NodeHits
}

// SetAPI must be called before Start.
func (n *Node) SetAPI(a API) { n.api = a }

func (n *Node) serveMethods() {
	n.rpc = methods{
		tick:       serve(n, "tick", n.serveTick),
		admit:      serve(n, "join", n.serveAdmit),
		readmit:    serve(n, "readmit", n.serveReadmit),
		publishKey: serve(n, "publish-key", n.servePublishKey),
		retireKey:  serve(n, "retire-key", n.serveRetireKey),
		settle:     serve(n, "settle", n.serveSettle),
		status:     serve(n, "status", n.serveStatus),
		clock:      serve(n, "clock", n.serveClock),
		gossipKeys: serve(n, "gossip-keys", n.serveGossipKeys),
		mayLead:    serve(n, "may-lead", n.serveMayLead),
		sessions:   serve(n, "sessions", n.sessions.serve),
		audit:      serve(n, "audit", n.audit.serveQuery),
		checkpoint: serve(n, "audit-checkpoint", n.serveAuditCheckpoint),
		policyHits: serve(n, "policy-hits", func(_ context.Context, _ cluster.Member, q hitsRequest) (api.NodeHits, error) {
			return n.api.OwnPolicyHits(q.Policy), nil
		}),
		gatewayReport:   serve(n, "gateway-report", n.serveGatewayReport),
		gatewayPresence: serve(n, "gateway-presence", n.serveGatewayPresence),
		fenceProgress:   serve(n, "fence-progress", n.watcher.serve),
	}
	serve(n, methodFence, n.serveFence)
	serve(n, methodDeny, n.denials.serveDeny)
	serve(n, methodOneTime, n.oneTime.serve)
	serve(n, methodForward, func(ctx context.Context, _ cluster.Member, request raw) (raw, error) {
		return n.api.ServeForwarded(ctx, request)
	})
	n.cluster.HandleJoin(n.serveJoin)
}

// method is a call between members with request Q and answer A. Both travel as JSON, unless they are raw.
type method[Q, A any] struct {
	n       *Node
	name    string
	handler func(ctx context.Context, from cluster.Member, request Q) (A, error)
}

// serve registers a handler, and returns the method that calls it on any member.
func serve[Q, A any](n *Node, name string, handler func(context.Context, cluster.Member, Q) (A, error)) method[Q, A] {
	n.cluster.Handle(name, func(ctx context.Context, from cluster.Member, body []byte) ([]byte, error) {
		request, err := decode[Q](body, nil)
		if err != nil {
			return nil, err
		}
		answer, err := handler(ctx, from, request)
		if err != nil {
			return nil, err
		}
		return encode(answer)
	})
	return method[Q, A]{n, name, handler}
}

// call runs the method on a member. A call to this node skips the encoding.
func (m method[Q, A]) call(ctx context.Context, member string, request Q) (answer A, err error) {
	if member == m.n.id {
		return m.handler(ctx, cluster.Member{ID: member}, request)
	}
	body, err := encode(request)
	if err != nil {
		return answer, err
	}
	return decode[A](m.n.cluster.Call(ctx, member, m.name, body))
}

func (m method[Q, A]) callLeader(ctx context.Context, request Q) (answer A, err error) {
	body, err := encode(request)
	if err != nil {
		return answer, err
	}
	return decode[A](m.n.cluster.CallLeader(ctx, m.name, body))
}

// ask is call for a listing, which names the members that failed. The cause goes to the log and not to the client.
func (m method[Q, A]) ask(ctx context.Context, member string, request Q) (_ A, failure string) {
	answer, err := m.call(ctx, member, request)
	if err == nil {
		return answer, ""
	}
	level := slog.LevelWarn
	if ctx.Err() != nil || errors.Is(err, cluster.ErrUnreachable) {
		level = slog.LevelDebug // a member that is down would fill the log
	}
	m.n.logger.Log(ctx, level, "asking a member", "member", member, "method", m.name, "error", err)
	return *new(A), "it did not answer"
}

func encode(message any) ([]byte, error) {
	if body, ok := message.(raw); ok {
		return body, nil
	}
	var body bytes.Buffer
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false) // escaping would change audit lines, whose hashes cover their bytes
	if err := encoder.Encode(message); err != nil {
		return nil, fmt.Errorf("encoding a %T: %w", message, err)
	}
	return body.Bytes(), nil
}

// decode takes the results of a call, and passes its error on.
func decode[T any](body []byte, err error) (message T, _ error) {
	if err != nil {
		return message, err
	}
	if p, ok := any(&message).(*raw); ok {
		*p = body
	} else if err := json.Unmarshal(body, &message); err != nil {
		return message, fmt.Errorf("reading a %T: %w", message, err)
	}
	return message, nil
}

const (
	// askWait bounds a request that a member answers from memory.
	askWait = 2 * time.Second
	// askWaitDead is for a member that gossip reports as dead. Gossip may be wrong, so the member is still asked.
	askWaitDead = 250 * time.Millisecond
)

// gather runs ask for all members at once, this node included, and returns the results in the order of their ids.
// Each member gets wait, or waitDead if gossip reports it as dead.
func gather[T any](ctx context.Context, n *Node, wait, waitDead time.Duration, ask func(ctx context.Context, member string) T) []T {
	waits := map[string]time.Duration{}
	for _, server := range n.cluster.Servers() {
		if !server.Alive && server.ID != n.id {
			waits[server.ID] = waitDead
		}
	}
	members := slices.SortedFunc(slices.Values(n.cluster.Members()), func(a, b cluster.Member) int { return cmp.Compare(a.ID, b.ID) })
	results := make([]T, len(members))
	var all sync.WaitGroup
	for i, m := range members {
		all.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, cmp.Or(waits[m.ID], wait))
			defer cancel()
			results[i] = ask(ctx, m.ID)
		})
	}
	all.Wait()
	return results
}
