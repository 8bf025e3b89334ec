package api

import (
	"context"
	"encoding/binary"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/sessions"
)

func ShowRevocation(r *identity.Revocation) wire.RevocationRecord {
	return wire.RevocationRecord{
		Handle: r.Handle, Reason: r.Reason, By: r.By, RevokedAt: r.At, ExpiresAt: r.Expires, Index: r.Index,
	}
}

// maxAsking bounds the questions about sessions that wait for other nodes, so that a crowd of them never takes the
// places of what nodes have to tell each other.
const maxAsking = 64

// AskSessions puts a question to other nodes, if there is a place for it.
func (a *API) AskSessions(c *Call, question func()) error {
	who := c.QuotaKey()
	if !a.Quotas.Gathering.Enter(who, maxAsking) {
		return identity.Errorf(identity.CodeOverloaded, "too many requests wait for answers from all nodes").
			WithHint("try again in a second, or ask another node")
	}
	defer a.Quotas.Gathering.Leave(who)
	question()
	return nil
}

// IDTime is when an id says that it was made: the first 48 bits of a UUIDv7 are milliseconds.
func IDTime(prefix, id string) (identity.Instant, error) {
	uuid, err := identity.ParseID(prefix, id)
	if err != nil {
		return 0, err
	}
	return identity.Instant(binary.BigEndian.Uint64(uuid[:8]) >> 16), nil
}

// Revocation shows the replicated record of a handle, if it has one.
func (c *Call) Revocation(handle identity.Handle) *wire.RevocationRecord {
	r, ok := c.view.Revocation(handle)
	if !ok {
		return nil
	}
	shown := ShowRevocation(r)
	return &shown
}

// OwnedSession finds the session whose agents decide on what the caller may do with it. That it can't be told whose session
// it is, is no yes: the session's own token says it.
func (a *API) OwnedSession(c *Call, id string) (*sessions.Entry, error) {
	var session sessions.Entry
	var found bool
	var asked []SessionNode
	if err := a.AskSessions(c, func() { session, found, asked = a.Sessions.Find(context.Background(), id) }); err != nil {
		return nil, err
	}
	if err := a.RereadState(c); err != nil {
		return nil, err
	}
	if found {
		return &session, nil
	}
	for _, node := range asked {
		if node.Error != "" {
			return nil, identity.Errorf(identity.CodeNotFresh, "the owner of session %s is unknown right now: node %s has not answered", id, node.ID).
				WithHint("try again, or %s", byItsToken)
		}
	}
	return nil, identity.Errorf(identity.CodeForbidden, "no node remembers session %s, so it is unknown whether %s may act on it", id, c.caller.ID()).
		WithHint("%s", byItsToken)
}

// byItsToken is how to act on a session that no node remembers, as after a restart.
const byItsToken = "send the session's token: to POST /oauth2/revoke (deputy token revoke -) to end it, or in place of session_id to report on it"
