package stream

import (
	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/identity"
)

// subscriber is what a caller's right to a long answer rests on after the request is over.
type subscriber struct {
	personal   bool   // a person created the API token
	kind       string // token or application
	name       string
	credential identity.Handle
	expires    identity.Instant // of the credential; zero: never
	signIn     string
	roles      []identity.Role // of the sign-in when the stream began
}

// subscriberOf is that of the caller as it was found.
func subscriberOf(c *api.Call) subscriber {
	s := subscriber{credential: identity.CredentialHandle(c.Caller().Credential), name: c.Caller().ID()}
	switch {
	case c.Caller().Token != nil:
		s.kind, s.expires = "token", c.Caller().Token.Expires
		s.personal = c.Caller().Token.Person != ""
		if in := c.Caller().SignIn; in != nil {
			s.signIn, s.roles = in.ID, c.Caller().Token.Roles
		}
	case c.Caller().Application != nil:
		s.kind = "application"
		for i := range c.Caller().Application.Credentials {
			if k := &c.Caller().Application.Credentials[i]; k.ID == c.Caller().Credential {
				s.expires = k.Expires
			}
		}
	}
	return s
}

// mayFollow reports whether the caller would still be let in: what proves them is neither revoked, as it is when it or its
// owner is deleted, nor expired.
func (a *handlers) mayFollow(s subscriber) bool {
	if s.personal {
		view := a.FSM.View()
		if token, ok := view.APIToken(string(s.credential)); ok && view.APITokenSuspended(token) {
			return false
		}
	}
	return !a.Revocations.Revoked(s.credential) && (s.expires.IsZero() || a.Now() < s.expires) &&
		(s.signIn == "" || a.SignInHolds(s.signIn, s.roles))
}
