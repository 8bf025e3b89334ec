package trail

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
)

func (a *handlers) queryAudit(c *api.Call) error {
	q := audit.Query{
		Agent: c.QueryID("agent"), Principal: c.QueryID("principal"), Session: c.Query("session"), Tool: c.Query("tool"),
		Decision: audit.Decision(c.Query("decision")), Outcome: audit.Outcome(c.Query("outcome")), Policy: c.Query("policy"),
		Delegation: c.Query("delegation"), Approval: c.Query("approval"), Credential: c.Query("credential"),
		Application: c.Query("application"), Target: c.Query("target"), SourceIP: c.Query("source_ip"),
		RequestID: c.Query("request_id"), TraceID: c.Query("trace_id"),
	}
	q.Spellings = c.Spellings(q.Principal)
	if d := q.Decision; d != "" && d != audit.Allowed && d != audit.Denied {
		return api.InvalidParameter("decision", "is %.40q; it must be %s or %s", d, audit.Allowed, audit.Denied)
	}
	if o := q.Outcome; o != "" && o != audit.Success && o != audit.Failure {
		return api.InvalidParameter("outcome", "is %.40q; it must be %s or %s", o, audit.Success, audit.Failure)
	}
	if q.SourceIP != "" {
		address, err := netip.ParseAddr(q.SourceIP)
		if err != nil {
			return api.InvalidParameter("source_ip", "is %.64q; it must be an IP address", q.SourceIP)
		}
		q.SourceIP = address.String()
	}
	if kinds := c.Query("kind"); kinds != "" {
		for name := range strings.SplitSeq(kinds, ",") {
			kind, err := audit.ParseKind(strings.TrimSpace(name))
			if err != nil {
				return api.InvalidParameter("kind", "%v", err)
			}
			q.Kinds = append(q.Kinds, kind)
		}
	}
	for _, bound := range []struct {
		name string
		to   *identity.Instant
	}{{"from", &q.From}, {"to", &q.To}} {
		text := c.Query(bound.name)
		if text == "" {
			continue
		}
		at, err := time.Parse(time.RFC3339, text)
		if err != nil {
			return api.InvalidParameter(bound.name, "is %.40q; it must be a time such as 2026-04-17T08:00:00Z", text)
		}
		*bound.to = max(identity.InstantOf(at), 1) // a zero would be no bound at all
	}
	switch order := c.Query("order"); order {
	case "", "newest":
	case "oldest":
		q.OldestFirst = true
	default:
		return api.InvalidParameter("order", "is %.40q; it must be newest or oldest", order)
	}
	return a.answerTrail(c, q)
}

func (a *handlers) sessionAudit(c *api.Call) error {
	id, err := c.Param("id")
	if err != nil {
		return err
	}
	if _, err := identity.ParseID(identity.PrefixSession, id); err != nil {
		return api.NotFound("session", id)
	}
	return a.answerTrail(c, audit.Query{Session: id, OldestFirst: true})
}

func (a *handlers) answerTrail(c *api.Call, q audit.Query) error {
	page, err := a.readTrail(c, q)
	if err != nil {
		return err
	}
	return c.Answer(fasthttp.StatusOK, page)
}

// readTrail asks all nodes, and makes one page of what they answer.
func (a *handlers) readTrail(c *api.Call, q audit.Query) (_ *wire.AuditPage, err error) {
	if q.Limit, err = c.Limit(); err != nil {
		return nil, err
	}
	from, err := api.ReadTrailCursor(c.QueryID("after"), q.OldestFirst)
	if err != nil {
		return nil, err
	}
	var pages []api.TrailPage
	err = a.AskTrail(c, func(ctx context.Context) { pages = a.Trail.Query(ctx, q, from) })
	if err != nil {
		return nil, err
	}
	merged, more := api.MergeTrail(pages, &q, from)
	api.SortTrail(merged, q.OldestFirst)
	answer := wire.AuditPage{Records: []wire.AuditRecord{}, Complete: true}
	for i := range merged {
		answer.Records = append(answer.Records, wire.AuditRecord{Line: merged[i].Line})
	}
	for i := range pages {
		answer.Nodes = append(answer.Nodes, api.TrailNode(pages[i].Node, pages[i].Error, &answer.Complete))
	}
	cursor := api.TrailCursor(from, q.OldestFirst)
	if q.OldestFirst {
		answer.Cursor = cursor
	} else if answer.Complete && c.Query("after") == "" {
		answer.Follow = api.FollowCursor(pages)
	}
	if more {
		c.LinkNext(cursor, q.Limit)
	}
	return &answer, nil
}

func (a *handlers) auditCheckpoints(c *api.Call) error {
	var held []api.TrailCheckpoints
	if err := a.AskTrail(c, func(ctx context.Context) { held = a.Trail.Checkpoints(ctx) }); err != nil {
		return err
	}
	answer := wire.AuditCheckpoints{Checkpoints: []wire.AuditCheckpoint{}, Keys: []wire.AuditKey{}, Complete: true}
	for i := range held {
		h := &held[i]
		answer.Nodes = append(answer.Nodes, api.TrailNode(h.Node, h.Error, &answer.Complete))
		if h.Own != nil {
			answer.Checkpoints = append(answer.Checkpoints, showCheckpoint(h.Own, h.Node))
		}
		for j := range h.Kept {
			answer.Checkpoints = append(answer.Checkpoints, showCheckpoint(&h.Kept[j], h.Node))
		}
	}
	for _, m := range c.View().AllMembers() {
		answer.Keys = append(answer.Keys, wire.AuditKey{Node: m.ID, Key: m.Key})
	}
	slices.SortFunc(answer.Keys, func(x, y wire.AuditKey) int { return cmp.Compare(x.Node, y.Node) })
	return c.Answer(fasthttp.StatusOK, &answer)
}

func showCheckpoint(k *audit.Checkpoint, holder string) wire.AuditCheckpoint {
	return wire.AuditCheckpoint{
		Node: k.Node, Log: k.Log, First: k.First, Through: k.Through, Head: k.Head.String(), Root: k.Root.String(),
		Time: k.Time, Signature: k.Signature, HeldBy: holder,
	}
}

func (a *handlers) proveAudit(c *api.Call) error {
	node := c.Query("node")
	if node == "" {
		return api.InvalidParameter("node", "is missing: each node has a log of its own")
	}
	sequence, err := strconv.ParseUint(c.Query("sequence"), 10, 64)
	if err != nil || sequence == 0 {
		return api.InvalidParameter("sequence", "is %.40q; it must be the number of a record", c.Query("sequence"))
	}
	var proof *audit.Proof
	if asked := a.AskTrail(c, func(ctx context.Context) { proof, err = a.Trail.Prove(ctx, node, sequence) }); asked != nil {
		return asked
	}
	switch {
	case errors.Is(err, audit.ErrUnknownNode):
		return api.NotFound("node", node)
	case errors.Is(err, audit.ErrNoRecord):
		return api.NotFound("audit record", node+":"+strconv.FormatUint(sequence, 10))
	case errors.Is(err, audit.ErrNoCheckpoint):
		return identity.Errorf(identity.CodeConflict, "no checkpoint covers record %d of node %s yet", sequence, node).
			WithHint("ask again in a second; checkpoints and the records of a log about its segments are proven by their own signatures")
	case err != nil:
		return err
	}
	answer := wire.AuditProof{Checkpoint: showCheckpoint(&proof.Checkpoint, ""), Sequence: proof.Sequence, Path: []string{}, Record: proof.Record}
	for _, h := range proof.Path {
		answer.Path = append(answer.Path, h.String())
	}
	return c.Answer(fasthttp.StatusOK, &answer)
}

func (a *handlers) auditSinks(c *api.Call) error {
	var all []api.TrailSinks
	if err := a.AskTrail(c, func(ctx context.Context) { all = a.Trail.Sinks(ctx) }); err != nil {
		return err
	}
	answer := wire.AuditSinks{Sinks: []wire.AuditSink{}, Complete: true}
	for _, of := range all {
		answer.Nodes = append(answer.Nodes, api.TrailNode(of.Node, of.Error, &answer.Complete))
		for _, s := range of.Sinks {
			shown := wire.AuditSink{
				Node: of.Node, Name: s.Name, Confirmed: s.Confirmed, Behind: s.Behind, LagSeconds: s.Lag.Seconds(), Lost: s.Lost, Failures: s.Failures,
			}
			if s.Err != nil {
				shown.Error = s.Err.Error()
			}
			answer.Sinks = append(answer.Sinks, shown)
		}
	}
	return c.Answer(fasthttp.StatusOK, &answer)
}
