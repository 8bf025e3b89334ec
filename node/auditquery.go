package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/cluster"
)

const (
	// trailWait bounds the question to one member: it may read 32 MiB from a cold disk.
	trailWait = 8 * time.Second
	// trailBytes bounds what a member answers of its log. The rest comes with the next page.
	trailBytes = 4 << 20
)

// trailRequest is what one node asks another. Exactly one of its members is set.
type trailRequest struct {
	Query *audit.Query `json:"query,omitempty"`
	Held  bool         `json:"held,omitempty"`
	Prove uint64       `json:"prove,omitempty"`
	Sinks bool         `json:"sinks,omitempty"`
}

// trailAnswer is what that node says. Records travel as their lines, whose hashes the other side checks.
type trailAnswer struct {
	Lines   []json.RawMessage  `json:"lines,omitempty"`
	Next    uint64             `json:"next,omitempty"`
	Own     *audit.Checkpoint  `json:"own,omitempty"`
	Kept    []audit.Checkpoint `json:"kept,omitempty"`
	Proof   *audit.Proof       `json:"proof,omitempty"`
	Sinks   []trailSink        `json:"sinks,omitempty"`
	Missing string             `json:"missing,omitempty"` // why there is no proof
}

// trailSink is where a sink stands, with its error as text.
type trailSink struct {
	Status  audit.SinkStatus `json:"status"`
	Trouble string           `json:"trouble,omitempty"`
}

// Why there is no proof.
const (
	missingRecord     = "record"
	missingCheckpoint = "checkpoint"
)

func (t *auditTrail) serveQuery(ctx context.Context, _ cluster.Member, q trailRequest) (a trailAnswer, _ error) {
	switch {
	case q.Query != nil:
		page, err := t.log.Query(ctx, *q.Query)
		if err != nil {
			return a, err
		}
		a.Next = page.Next
		size := 0
		for i := range page.Entries {
			line := page.Entries[i].Line
			if size += len(line); size > trailBytes && i > 0 {
				a.Next = page.Entries[i-1].Sequence
				break
			}
			a.Lines = append(a.Lines, line)
		}
	case q.Held:
		if own, ok := t.log.Checkpoint(); ok {
			a.Own = &own
		}
		a.Kept = t.log.PeerCheckpoints("")
	case q.Prove != 0:
		proof, err := t.log.Prove(q.Prove)
		switch {
		case errors.Is(err, audit.ErrNoRecord):
			a.Missing = missingRecord
		case errors.Is(err, audit.ErrNoCheckpoint):
			a.Missing = missingCheckpoint
		case err != nil:
			return a, err
		}
		a.Proof = proof
	case q.Sinks:
		for _, sink := range t.log.Sinks() {
			shown := trailSink{Status: sink}
			if sink.Err != nil {
				shown.Trouble = sink.Err.Error()
			}
			shown.Status.Err = nil
			a.Sinks = append(a.Sinks, shown)
		}
	default:
		return a, errors.New("a question about the audit log asks for nothing")
	}
	return a, nil
}

// Query implements api.Trail.
func (t *auditTrail) Query(ctx context.Context, q audit.Query, from map[string]api.TrailPosition) []api.TrailPage {
	return gather(ctx, t.n, trailWait, askWaitDead, func(ctx context.Context, member string) api.TrailPage {
		if from[member].Done {
			return api.TrailPage{Node: member}
		}
		query := q
		query.After = from[member].After
		a, failure := t.n.rpc.audit.ask(ctx, member, trailRequest{Query: &query})
		page := api.TrailPage{Node: member, Error: failure, Page: audit.Page{Next: a.Next}}
		for _, line := range a.Lines {
			e, err := audit.ParseEntry(line)
			if err != nil {
				t.n.logger.Error("a member sent an invalid audit record", "member", member, "error", err)
				return api.TrailPage{Node: member, Error: "it sent an invalid audit record"}
			}
			page.Entries = append(page.Entries, e)
		}
		return page
	})
}

// Checkpoints implements api.Trail.
func (t *auditTrail) Checkpoints(ctx context.Context) []api.TrailCheckpoints {
	return gather(ctx, t.n, trailWait, askWaitDead, func(ctx context.Context, member string) api.TrailCheckpoints {
		a, failure := t.n.rpc.audit.ask(ctx, member, trailRequest{Held: true})
		return api.TrailCheckpoints{Node: member, Error: failure, Own: a.Own, Kept: a.Kept}
	})
}

// Prove implements api.Trail.
func (t *auditTrail) Prove(ctx context.Context, node string, sequence uint64) (*audit.Proof, error) {
	if m, ok := t.n.fsm.View().Member(node); !ok || !m.Removed.IsZero() {
		return nil, audit.ErrUnknownNode
	}
	ctx, cancel := context.WithTimeout(ctx, trailWait)
	defer cancel()
	a, err := t.n.rpc.audit.call(ctx, node, trailRequest{Prove: sequence})
	switch {
	case err != nil:
		return nil, fmt.Errorf("asking member %s for a proof: %w", node, err)
	case a.Missing == missingRecord:
		return nil, audit.ErrNoRecord
	case a.Missing == missingCheckpoint || a.Proof == nil:
		return nil, audit.ErrNoCheckpoint
	}
	return a.Proof, nil
}

// Sinks implements api.Trail.
func (t *auditTrail) Sinks(ctx context.Context) []api.TrailSinks {
	return gather(ctx, t.n, trailWait, askWaitDead, func(ctx context.Context, member string) api.TrailSinks {
		a, failure := t.n.rpc.audit.ask(ctx, member, trailRequest{Sinks: true})
		result := api.TrailSinks{Node: member, Error: failure}
		for _, sink := range a.Sinks {
			if sink.Trouble != "" {
				sink.Status.Err = errors.New(sink.Trouble)
			}
			result.Sinks = append(result.Sinks, sink.Status)
		}
		return result
	})
}
