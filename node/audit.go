package node

import (
	"context"
	"crypto/ed25519"
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/cluster"
)

const (
	// auditPatience is how long an answer waits for its record. A disk that takes longer is as good as none.
	auditPatience = 2 * time.Second
	// auditClose is how long the sinks have, when the node stops, to deliver what they have not yet. The rest they get
	// after the next start.
	auditClose = 3 * time.Second
	// checkpointAgain is how often the newest checkpoint is handed over again, to members that were away.
	checkpointAgain = 30 * time.Second
)

// auditTrail is this node's log, and what it does for those of the others.
type auditTrail struct {
	n     *Node
	log   *audit.Log
	forks prometheus.Counter
}

// openAudit opens the log. What it signs, it signs as the node: the public half of that key is in the table of members, so
// any client can check it, and it stays the same while the key that signs tokens is replaced.
func (n *Node) openAudit() (err error) {
	t := n.audit
	t.forks = promauto.With(n.o.Registerer).NewCounter(prometheus.CounterOpts{
		Name: "deputy_audit_forks_total", Help: "Checkpoints of other nodes that contradict what they signed before: their log was changed or cut off.",
	})
	o := n.o.Audit
	o.Dir, o.Node, o.Signer = n.path("audit"), n.id, n.o.Cluster.Key
	o.Patience, o.OnCheckpoint, o.PeerKey = auditPatience, t.sendCheckpoint, t.keyOf
	o.Now, o.Logger, o.Registerer = n.o.Clock, n.logger.With("component", "audit"), n.o.Registerer
	// The first release cannot read compressed segments, and a node may return to it until the format is 2.
	o.Compress = func() bool { return n.fsm.View().Format() >= 2 }
	t.log, err = audit.Open(o)
	return err
}

// CloseAudit closes the audit log and sends its last checkpoint to the other members. Call it before the cluster stops.
func (n *Node) CloseAudit() error {
	ctx, cancel := context.WithTimeout(context.Background(), auditClose)
	defer cancel()
	defer n.audit.sendNewest()
	return n.audit.log.Close(ctx)
}

// keyOf is the key that a member signs its checkpoints with.
func (t *auditTrail) keyOf(node string) (ed25519.PublicKey, bool) {
	m, ok := t.n.fsm.View().Member(node)
	if !ok || len(m.Key) != ed25519.PublicKeySize {
		return nil, false
	}
	return m.Key, true
}

// sendCheckpoint sends a checkpoint to the other members, which witness what this log held.
func (t *auditTrail) sendCheckpoint(c audit.Checkpoint) {
	failures := gather(context.Background(), t.n, askWait, askWaitDead, func(ctx context.Context, member string) (err error) {
		if member != t.n.id {
			_, err = t.n.rpc.checkpoint.call(ctx, member, c)
		}
		return err
	})
	if err := errors.Join(failures...); err != nil {
		t.n.logger.Debug("sending a checkpoint of the audit log", "error", err)
	}
}

func (t *auditTrail) sendNewest() {
	if newest, ok := t.log.Checkpoint(); ok {
		t.sendCheckpoint(newest)
	}
}

// run repeats the newest checkpoint for members that were down.
func (t *auditTrail) run(ctx context.Context) error {
	return every(ctx, checkpointAgain, func() error {
		t.sendNewest()
		return nil
	})
}

// serveAuditCheckpoint keeps a checkpoint of another member's log. Each can only give its own.
func (n *Node) serveAuditCheckpoint(_ context.Context, from cluster.Member, c audit.Checkpoint) (raw, error) {
	if c.Node != from.ID {
		return nil, errors.New("a node hands over no checkpoint but its own")
	}
	err := n.audit.log.KeepPeer(c)
	if errors.Is(err, audit.ErrForked) {
		n.audit.forks.Inc()
		n.logger.Error("the audit log of a member was changed or cut off", "member", from.ID, "error", err)
	}
	return nil, err
}
