package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
)

const (
	// electionWait is how long a write waits for a leader, and for one whose outcome is unknown to be repeated.
	// An election takes a few hundred milliseconds; a client that waits longer is better told.
	electionWait = 2 * time.Second
	// writeDeadline bounds one attempt, the wait for a fence aside.
	writeDeadline = 5 * time.Second
	// fenceGrace is what the leader's answer may take on its way, once the time for the fence is up.
	fenceGrace = time.Second
	// catchUpWait is how long the node that was asked waits to have applied its client's write.
	catchUpWait = 500 * time.Millisecond
	// maxForwarded bounds the writes on their way to the leader that stop nothing: those that do, and what nodes ask each
	// other, have the rest of the 1024 requests that may be in flight to one member.
	maxForwarded = 896
	// Pauses between attempts grow from the first to the longest.
	firstPause   = 20 * time.Millisecond
	longestPause = 200 * time.Millisecond
)

// attempts has a write made. While there is no leader it tries again, with the same command id, so that a write
// whose first outcome is unknown is made only once. One that is committed, but whose leader was lost before the
// fence was through, goes to the next leader to be fenced there; until the client's time is up.
func (a *API) attempts(c *Call, handler func(*Call) error) error {
	var committed *outcome // to fall back on
	begun := false
	deadline := time.Now().Add(electionWait)
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		err := a.attempt(c, handler)
		begun = begun || c.begins(err)
		if begun && committed == nil {
			err = c.doubt(err)
		}
		switch {
		case err == nil && c.outcome.fence == fenceInterrupted:
			committed = new(c.outcome)
			deadline = c.command.wait.until
		case err == nil && (committed == nil || c.outcome.succeeded()):
			return nil
		case err == nil, !c.route.worthRepeating(err): // refused now, such as what the first attempt has deleted
			return c.fallBack(committed, err)
		}
		if !time.Now().Add(pause).Before(deadline) {
			return c.fallBack(committed, err)
		}
		time.Sleep(pause)
	}
}

// fallBack answers with what was committed, if anything was.
func (c *Call) fallBack(committed *outcome, err error) error {
	if committed != nil {
		c.outcome = *committed
		return nil
	}
	return err
}

func (a *API) attempt(c *Call, handler func(*Call) error) error {
	c.outcome, c.command.decided = outcome{index: c.outcome.index}, false
	if a.Proposer.IsLeader() {
		return a.writeHere(c, handler)
	}
	return a.forward(c)
}

// begins reports whether an attempt that ended so may have done something, or may do it yet.
func (c *Call) begins(err error) bool {
	code := identity.CodeOf(err)
	return code == identity.CodeOutcomeUnknown || code == identity.CodeNoLeader && c.command.decided
}

// doubt keeps an answer from saying that nothing was done, where an earlier attempt may have done it: the next
// leader's "not found" may be the first one's deletion. Only the log knows, which remembers the command.
func (c *Call) doubt(err error) error {
	code := identity.CodeOf(err)
	if c.command.decided && code != identity.CodeNoLeader || err == nil && c.outcome.succeeded() {
		return err
	}
	return identity.Errorf(identity.CodeOutcomeUnknown, "leadership changed while the write was under way; it may or may not have been made").
		WithHint("read the object, or repeat the request with the same Idempotency-Key")
}

// writeHere runs the write at this node, which leads.
func (a *API) writeHere(c *Call, handler func(*Call) error) error {
	c.seed.rewind()
	c.command.step = 0
	if a.FSM.View() != c.view {
		// The caller was looked up before it was sure that this node leads, and so has applied whatever was
		// acknowledged: perhaps the deletion of the very credential.
		a.ReadState(c)
		if err := c.IdentifyAgain(); err != nil {
			return err
		}
		if err := c.MayCall(); err != nil {
			return err
		}
	}
	return a.runAtLeader(c, handler)
}

func ErrNoLeader() error {
	return identity.Errorf(identity.CodeNoLeader, "no leader could be reached; an election may be under way").
		WithHint("try again in a second")
}

// worthRepeating reports whether the same write may succeed at the next leader. What is no command of the log
// has no id that a repetition is known by.
func (r *Route) worthRepeating(err error) bool {
	code := identity.CodeOf(err)
	return code == identity.CodeNoLeader || code == identity.CodeOutcomeUnknown && !r.Once
}

// envelope packs the client's request for the leader.
func (c *Call) envelope() *envelope {
	e := &envelope{
		method: string(c.ctx.Method()), uri: string(c.ctx.Request.Header.RequestURI()), source: c.source,
		command: c.command.internal, seed: c.seed.seed, patience: c.command.wait.patience(), body: c.ctx.PostBody(),
		headers: []header{acceptsIndexed()},
	}
	if c.account != nil {
		e.headers = append(e.headers, header{headerAccount, string(EncodeJSON(c.account))})
	}
	if key := c.Session.Request.Confirmation; key != "" {
		e.headers = append(e.headers, header{headerProvenKey, key})
	}
	for _, name := range forwardedHeaders {
		value := string(c.ctx.Request.Header.Peek(name))
		switch name {
		case wire.HeaderRequestID:
			value = string(c.id)
		case fasthttp.HeaderIfMatch:
			value = string(bytes.Join(c.ifMatch(), []byte{','}))
		case fasthttp.HeaderAuthorization:
			if scheme, _ := Authorization(c.ctx); scheme == nil {
				value = ""
			}
		}
		if value != "" {
			e.headers = append(e.headers, header{name, value})
		}
	}
	return e
}

// forward has the leader answer, and waits until this node has applied what it did: the client reads its
// own write here.
func (a *API) forward(c *Call) error {
	if c.route.Stops == nil && c.Audit.Kind != audit.KindRevoke {
		who := c.QuotaKey()
		if !a.Quotas.forwarding.Enter(who, maxForwarded) {
			return tooManyWrites()
		}
		defer a.Quotas.forwarding.Leave(who)
	}
	e := c.envelope()
	deadline := writeDeadline
	if c.route.Slow {
		deadline = MembershipDeadline + fenceGrace
	}
	ctx, cancel := context.WithTimeout(context.Background(), max(deadline, e.patience+fenceGrace))
	defer cancel()
	a.metrics.forwarded[forwardSent].Inc()
	answered, err := a.Proposer.Forward(ctx, e.encode())
	if err != nil {
		return err
	}
	reply, err := decodeReply(answered)
	if err != nil {
		return fmt.Errorf("reading the leader's answer: %w", err)
	}
	made := reply.status < 300
	c.command.decided = reply.decided
	switch {
	case made && reply.code == identity.CodeNoLeader:
		c.outcome.fence = fenceInterrupted
		if warning := reply.header(wire.HeaderWarning); warning != "" { // the next leader sees no change to warn of
			c.ctx.Response.Header.Set(wire.HeaderWarning, warning)
		}
	case reply.code == identity.CodeNoLeader || reply.code == identity.CodeOutcomeUnknown:
		return identity.Errorf(reply.code, "leadership changed while the write was under way").
			WithHint("read the object, or repeat the request with the same Idempotency-Key")
	}
	c.settled = true
	o := &c.outcome
	o.index, o.status, o.relayed, o.receipt = reply.index, reply.status, reply, reply.receipt
	if reply.status == fasthttp.StatusCreated {
		o.created = strings.TrimPrefix(reply.header(fasthttp.HeaderLocation), c.mount())
	}
	if code := o.refusal(); code != "" {
		a.metrics.refused(code)
	}
	a.catchUp(o.index)
	return nil
}

// catchUp waits briefly until this node has applied a write. A client that must read it here sends X-Deputy-Index.
func (a *API) catchUp(index uint64) {
	ctx, cancel := context.WithTimeout(context.Background(), catchUpWait)
	defer cancel()
	_ = a.FSM.WaitApplied(ctx, index)
}

// ServeForwarded answers, at the leader, a write that another node forwarded. The client is authenticated
// from its own credential as if it had asked here. A request that this node can't serve because it no longer
// leads is answered so; it is never forwarded again.
func (a *API) ServeForwarded(ctx context.Context, request []byte) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	e, err := decodeEnvelope(request)
	if err != nil {
		return nil, err
	}
	if e.method == fasthttp.MethodGet || e.method == fasthttp.MethodHead {
		return nil, errors.New("only writes are forwarded")
	}
	a.metrics.forwarded[forwardServed].Inc()
	inner := e.request()
	inner.SetUserValue(forwardedKey, e)
	a.router.Handler(inner)
	response := &inner.Response
	p := &e.reply
	p.indexed, p.status, p.body = slices.Contains(e.headers, acceptsIndexed()), response.StatusCode(), response.Body()
	for _, name := range answeredHeaders {
		if value := response.Header.Peek(name); len(value) > 0 {
			p.headers = append(p.headers, header{name, string(value)})
		}
	}
	return p.encode(), nil
}

// leaveReply hands the typed part of the result to ServeForwarded.
func (c *Call) leaveReply() {
	p := &c.origin.reply
	p.index, p.decided, p.receipt = c.outcome.index, c.command.decided, c.outcome.receipt
	if c.outcome.fence == fenceInterrupted && p.code == "" {
		p.code = identity.CodeNoLeader
	}
}

// request makes a request of what an envelope holds.
func (e *envelope) request() *fasthttp.RequestCtx {
	var r fasthttp.Request
	r.Header.SetMethod(e.method)
	r.SetRequestURI(e.uri)
	r.Header.SetHost("leader")
	for _, h := range e.headers {
		r.Header.Set(h.name, h.value)
	}
	r.SetBodyRaw(e.body)
	var ctx fasthttp.RequestCtx
	ctx.Init(&r, net.TCPAddrFromAddrPort(addrPort(e.source)), nil)
	return &ctx
}

// MembershipDeadline bounds a change of members: several log entries, the wait for the node's own, and that for the
// end of a removed node's lease. It is less than a call between nodes may take.
const MembershipDeadline = 50 * time.Second
