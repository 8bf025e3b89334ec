package admin

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

func (a *handlers) backupRoutes() []api.Route {
	return []api.Route{
		{
			Method: "GET", Path: api.SnapshotPath, Name: "saveSnapshot", Kind: api.KindRead, Roles: api.Admins, Produces: api.MediaBinary,
			Response: []byte{}, Status: 200, Summary: "Download a backup; it includes secret hashes, but no signing keys, join tokens or members", Handler: a.saveSnapshot,
		},
		{
			Method: "POST", Path: api.SnapshotPath, Name: "restoreSnapshot", Kind: api.KindLead, Roles: api.Admins, Media: api.MediaBinary,
			Request: []byte{}, Response: wire.Restored{}, Status: 200, Summary: "Restore a backup into an empty cluster; send it to the leader", Handler: a.restoreSnapshot,
		},
	}
}

const (
	// maxBackups bounds those that are taken at a time: each keeps the state as it was from being forgotten.
	maxBackups = 2
	// restoreDeadline bounds a restore. It only ends a restore that hangs.
	restoreDeadline = 6 * time.Hour
)

// saveSnapshot streams a backup of this node's state. A node without a valid lease may be all that is left:
// it answers too, with a mark.
func (a *handlers) saveSnapshot(c *api.Call) error {
	if !a.Quotas.Backups.Enter(maxBackups) {
		return identity.Errorf(identity.CodeOverloaded, "%d backups of this node are under way", maxBackups).
			WithHint("wait until one has ended, or ask another node")
	}
	stream, err := a.BackUp(c.HTTP().Conn(), a.FSM.Backup)
	if err != nil {
		a.Quotas.Backups.Leave()
		return err
	}
	c.SetIndex(c.View().Index()) // the backup is at least as new
	h := &c.HTTP().Response.Header
	h.SetContentType(api.MediaBinary)
	h.Set(fasthttp.HeaderCacheControl, "no-store")
	h.Set(fasthttp.HeaderContentDisposition, fmt.Sprintf("attachment; filename=%q", "deputy-"+strconv.FormatUint(c.View().Index(), 10)+".backup"))
	c.HTTP().SetBodyStream(stream, -1)
	return nil
}

// restoreSnapshot reads a backup as it arrives. It can't be passed on: only the leader takes it, and others say
// who that is.
func (a *handlers) restoreSnapshot(c *api.Call) error {
	if err := c.WantMedia(api.MediaBinary); err != nil {
		return err
	}
	if !a.Proposer.IsLeader() {
		return a.notLeader(c.View())
	}
	if !c.HTTP().Request.IsBodyStream() {
		return identity.Errorf(identity.CodeInvalid, "the request has no body").WithHint("send the backup, such as with curl --data-binary @FILE")
	}
	size := int64(c.HTTP().Request.Header.ContentLength()) // below zero: unknown
	if size > api.MaxBackup {
		return api.TooLargeBackup()
	}
	if !a.Quotas.Restores.Enter(1) {
		return identity.Errorf(identity.CodeConflict, "a restore is under way").WithHint("wait until it has ended")
	}
	defer a.Quotas.Restores.Leave()
	ctx, cancel := context.WithTimeout(context.Background(), restoreDeadline)
	defer cancel()
	info, err := a.Cluster.Restore(ctx, c.Caller().ID(), c.HTTP().RequestBodyStream(), size)
	if err != nil {
		return err
	}
	c.SetCommitted(a.FSM.Applied())
	return c.Answer(fasthttp.StatusOK, wire.Restored{
		BackupID: info.SHA256, ClusterID: info.ClusterID, Index: info.Index, TakenAt: info.Time,
		Agents: int64(info.Agents), Principals: int64(info.Principals), Applications: int64(info.Applications),
		Delegations: int64(info.Delegations), Revocations: int64(info.Revocations), APITokens: int64(info.APITokens),
		Policies:      int64(info.Policies),
		MintingClosed: a.FSM.View().Closed(),
	})
}

// notLeader says who has to be asked instead.
func (a *handlers) notLeader(view *fsm.View) error {
	for _, s := range a.Cluster.Servers() {
		if m, ok := view.Member(s.ID); ok && s.Leader && s.ID != a.NodeID {
			return identity.Errorf(identity.CodeNotLeader, "only the leader, %s, can restore a backup", s.ID).
				WithHint("ask %s", m.PublicURL)
		}
	}
	return api.ErrNoLeader()
}
