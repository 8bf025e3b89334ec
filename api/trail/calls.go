package trail

import (
	"context"
	"errors"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/callrecord"
)

const (
	// maxUploads bounds the batches that wait for this node's disk.
	maxUploads = 64
	// queuedRecords is one batch's share of the audit queue, so a backlog does not delay mints.
	queuedRecords = 256
)

// uploadCalls is POST /api/v1/calls/records. The gateway deletes the batch after the response, so the records are synced first.
func (a *handlers) uploadCalls(c *api.Call) error {
	if have := c.View().Format(); have < 2 {
		return fsm.UpgradeUnderWay(have, 2)
	}
	if err := c.WantMedia(api.MediaBinary); err != nil {
		return err
	}
	busy := identity.Errorf(identity.CodeOverloaded, "this node is still writing earlier call records").WithHint("send the batch again")
	who := c.QuotaKey()
	if !a.uploads.Enter(who, maxUploads) {
		return busy
	}
	defer a.uploads.Leave(who)
	batch, err := callrecord.ParseBatch(string(c.HTTP().PostBody()))
	if err != nil {
		return identity.Errorf(identity.CodeInvalid, "the body is not a batch of call records: %v", err).WithHint("upgrade nodes before gateways")
	}
	progress := a.segments.of(who + " " + batch.Segment)
	if !progress.TryLock() {
		return busy
	}
	defer progress.Unlock()

	u := upload{log: a.Audit, progress: progress, receipt: wire.CallRecordsReceipt{Node: a.NodeID}}
	if err := u.store(batch, newCallReader(batch.Gateway, c.Caller().Token, a.NewRecord(c))); err != nil {
		a.NoteUnrecorded(c, err)
		return identity.Errorf(identity.CodeOutcomeUnknown, "this node can't write its audit log, and may have only a part of the batch").
			WithHint("send the batch to another node; this node's log has the cause").WithCause(err)
	}
	return c.Answer(fasthttp.StatusOK, &u.receipt)
}

// upload writes one batch.
type upload struct {
	log      api.Auditor
	progress *segmentProgress
	queued   []queuedRecord
	receipt  wire.CallRecordsReceipt
}

type queuedRecord struct {
	ticket   audit.Ticket
	position uint64
}

func (u *upload) store(batch *callrecord.Batch, reader *callReader) error {
	for _, item := range batch.Items {
		if callrecord.TypeOf(item.Data) == callrecord.TypeSession {
			reader.addSession(item)
			continue
		}
		switch r := reader.read(item.Data); {
		case r == nil:
			u.receipt.Refused = append(u.receipt.Refused, item.Position)
		case item.Position <= u.progress.written:
			u.receipt.Repeated++
		default:
			if err := u.queue(r, item.Position); err != nil {
				return err
			}
			u.receipt.Stored++
		}
	}
	if refused := len(u.receipt.Refused); refused > 0 {
		if err := u.queue(reader.refusal(refused), 0); err != nil {
			return err
		}
	}
	if err := u.await(); err != nil {
		return err
	}
	return u.log.Sync()
}

func (u *upload) queue(r *audit.Record, position uint64) error {
	ticket, err := u.log.Queue(context.Background(), r)
	if err != nil {
		return errors.Join(err, u.await())
	}
	if u.queued = append(u.queued, queuedRecord{ticket, position}); len(u.queued) == queuedRecords || ticket == (audit.Ticket{}) {
		return u.await()
	}
	return nil
}

// await advances the segment's progress up to the first record that was not written.
func (u *upload) await() error {
	for _, q := range u.queued {
		sequence, err := q.ticket.Wait(context.Background())
		if err != nil {
			return err
		}
		if sequence == 0 {
			return audit.ErrFull // the log dropped the record, so the gateway must keep it
		}
		u.progress.written = max(u.progress.written, q.position)
	}
	u.queued = u.queued[:0]
	return nil
}
