package oauth

import (
	"errors"
	"strconv"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/identity"
)

// extraFields appends the members that one kind of response has beyond those of RFC 6749 section 5.1.
type extraFields func(b []byte, session *identity.Session) []byte

// decide asks policy, unless this node mints nothing at present.
func (a *handlers) decide(c *api.Call) error {
	if err := a.MayMint(c.View()); err != nil {
		if identity.CodeOf(err) == identity.CodeAuditUnavailable {
			a.NoteUnrecorded(c, errors.Unwrap(err))
		}
		return err
	}
	if err := a.PrepareSession(c); err != nil {
		return err
	}
	return a.Policy.Decide(&c.Session.Request, &c.Session.Grant)
}

// mint signs the token that policy has granted, and responds. The audit record is queued first, so that it is written
// while the token is signed. The token leaves only after the record, and the lease is checked last.
func (a *handlers) mint(c *api.Call, status int, fields extraFields) error {
	if err := a.QueueGrantRecord(c); err != nil {
		return err
	}
	b, signedBy, err := a.Minter.MintSigned(append(c.Buf[:0], `{"access_token":"`...), &c.Session.Grant)
	if err != nil {
		return err
	}
	session := c.Session.Grant.Session()
	b = append(append(b, `","token_type":"`...), tokenType(session.Confirmation)...)
	b = strconv.AppendInt(append(b, `","expires_in":`...), session.Expires.Unix()-session.Issued.Unix(), 10)
	b = api.AppendJSONString(append(b, `,"scope":`...), session.Scopes)
	b = api.AppendJSONString(append(b, `,"session_id":`...), session.ID)
	if fields != nil {
		b = fields(b, session)
	}
	c.Buf = append(b, '}')
	if err := a.AwaitGrantRecord(c); err != nil {
		return err
	}
	if err := a.RequireLease(c); err != nil {
		return err
	}
	a.CountMint(session)
	a.Sessions.Started(session, c.Session.Grant.Handles(), signedBy)
	api.NoStore(&c.HTTP().Response, status)
	c.HTTP().Response.SetBody(c.Buf)
	return nil
}
