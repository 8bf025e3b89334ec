package oauth

import (
	"crypto/sha256"
	"encoding/base64"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

const loginAgain = "run deputy login again"

// loginRoutes give the command line a sign-in. A user's decision is the first write, and its redemption the second.
func (a *handlers) loginRoutes() []api.Route {
	return []api.Route{
		{
			Method: "POST", Path: wire.DeviceAuthorizationPath, Name: "authorizeDevice", Kind: api.KindPublic, Since: 2, Media: api.MediaForm,
			Request: wire.DeviceAuthorizationRequest{}, Response: wire.DeviceAuthorization{}, Status: 200,
			Summary: "Start a login of the command line with a user code (RFC 8628)", Handler: a.authorizeDevice,
		},
		{
			Method: "POST", Path: api.LoginsPath, Name: "decideLogin", Kind: api.KindWrite, Since: 2, Query: api.WriteQuery,
			Request: wire.LoginDecision{}, Response: wire.Login{}, Status: 200,
			Summary: "Allow or deny a login of the command line, with a sign-in", Handler: a.decideLogin,
		},
		{
			Method: "POST", Path: api.LoginTokenPath, Name: "redeemLogin", Kind: api.KindOAuth, Since: 2,
			Request: wire.LoginRedemption{}, Response: wire.Token{}, Status: 200,
			Summary: "Exchange a login's code and PKCE verifier for a sign-in", Handler: a.redeemLoginCode,
		},
	}
}

// decideLogin ignores an idempotency key, because a repeated response could not contain the code.
func (a *handlers) decideLogin(c *api.Call) (err error) {
	var d wire.LoginDecision
	if err := c.Body(&d); err != nil {
		return err
	}
	from := c.Caller().SignIn
	if from == nil {
		return identity.Errorf(identity.CodeForbidden, "only a sign-in can confirm a login").WithHint("save an API token with `deputy login --with-token`")
	}
	command, code := fsm.DecideLogin{From: from.ID, Allow: d.Allow, Salt: c.NewSecret("")}, ""
	switch {
	case d.Challenge == "":
		if command.ID, err = readUserCode(c, d.UserCode); err != nil {
			return err
		}
	case d.UserCode != "":
		return api.InvalidField("/user_code", "excludes code_challenge")
	case !isSHA256(d.Challenge):
		return api.InvalidField("/code_challenge", "must be a SHA-256 hash in base64url")
	default:
		code = c.NewSecret(api.PrefixClientSecret)
		command.ID = s256(d.Challenge + code)
	}
	result, err := a.ProposeStop(c, command)
	if err != nil {
		return err
	}
	return c.Answer(fasthttp.StatusOK, wire.Login{Code: code, Index: result.Index})
}

func (a *handlers) redeemLoginCode(c *api.Call) error {
	if err := c.RequireRouteFormat(); err != nil {
		return err
	}
	var r wire.LoginRedemption
	if err := c.Body(&r); err != nil {
		return err
	}
	return a.redeemLogin(c, r.Code+r.Verifier, func(c *api.Call) (*fsm.Login, error) {
		if login, ok := c.View().Login(s256(s256(r.Verifier) + r.Code)); ok {
			return login, nil
		}
		return nil, identity.Errorf(identity.CodeUnauthenticated, "the code is unknown, or the verifier does not match").WithHint(loginAgain)
	})
}

// redeemLogin responds with the secret of a login's sign-in. The secret derives from the proof, which only the command line has.
// Any node can thus repeat the response, although none stores the secret.
func (a *handlers) redeemLogin(c *api.Call, proof string, find func(*api.Call) (*fsm.Login, error)) error {
	var login *fsm.Login // of the call's latest view
	err := a.AuthenticateLogin(c, func(c *api.Call) (_ *fsm.Login, err error) {
		switch login, err = find(c); {
		case err != nil:
			return nil, err
		case !login.Allowed:
			return nil, identity.Errorf(identity.CodeForbidden, "the user has cancelled the login")
		case c.Now() >= login.Expires:
			return nil, loginExpired()
		}
		return login, nil
	})
	if err != nil {
		return err
	}
	secret := api.PrefixSignIn + s256(login.Salt+proof)
	hash := identity.HashSecret(secret)
	return a.WriteStop(c, &api.Stop{}, func(c *api.Call) (err error) {
		if login.SignIn == "" {
			_, err = a.ProposeStop(c, fsm.RedeemLogin{ID: login.ID, SignIn: c.NewID(identity.PrefixAPIToken), Hash: hash[:]})
		} else {
			err = a.RequireLease(c)
		}
		if err != nil {
			return err
		}
		view := a.FSM.View()
		in, ok := view.SignInByHash(hash)
		if !ok {
			return badGrant("the sign-in of this login has ended").Hint(loginAgain)
		}
		c.SetIndex(view.Index())
		return c.Answer(fasthttp.StatusOK, wire.Token{AccessToken: secret, TokenType: "Bearer", ExpiresIn: max(int64(in.Expires-c.Now())/1000, 1)})
	})
}

func loginExpired() error {
	return api.OAuthError("expired_token", identity.Errorf(identity.CodeConflict, "the login has expired").WithHint(loginAgain))
}

func s256(text string) string {
	hash := sha256.Sum256([]byte(text))
	return base64.RawURLEncoding.EncodeToString(hash[:])
}
