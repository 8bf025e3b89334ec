package api

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// LoginsPath receives the user's decision about a login.
const LoginsPath = "/api/v1/me/logins"

// LoginTokenPath is where the command line redeems the code of a loopback redirect.
const LoginTokenPath = "/api/v1/logins/token"

// AuthenticateLogin makes the user who allowed a login the caller. find checks the request's proof against the call's view.
func (a *API) AuthenticateLogin(c *Call, find func(*Call) (*fsm.Login, error)) error {
	c.Audit.Kind = audit.KindAdmin // as for other sign-ins; no session is minted
	err := a.Authenticate(c, func(c *Call) error {
		c.consulted = true
		login, err := find(c)
		if err != nil {
			return err
		}
		in, ok := c.view.SignIn(cmp.Or(login.SignIn, login.From))
		if !ok || c.identifySignIn([sha256.Size]byte(in.Hash)) != nil {
			return identity.Errorf(identity.CodeRevoked, "the sign-in behind this login has ended").WithHint("run `deputy login` again")
		}
		return nil
	})
	if err != nil {
		return err
	}
	return a.mayChange(c)
}

// fillLogin records the user's decision. It reads the request, because the handler may have run on another node.
func (c *Call) fillLogin(r *audit.Record) {
	var d wire.LoginDecision
	if r.Outcome != audit.Success || json.Unmarshal(c.ctx.PostBody(), &d) != nil {
		return
	}
	flow := "a device code"
	if d.Challenge != "" {
		flow = "a loopback redirect"
	}
	r.Detail = "the user allowed a login with " + flow
	if !d.Allow {
		r.Decision, r.Detail = audit.Denied, "the user cancelled a login with "+flow
	}
}
