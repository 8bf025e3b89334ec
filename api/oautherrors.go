package api

import (
	"strings"

	"github.com/deputy-id/deputy/identity"
)

// OAuthRefusal is an error that OAuth has a name of its own for.
type OAuthRefusal struct {
	err  *identity.Error
	name string // RFC 6749 section 5.2
}

// OAuthError gives an error its OAuth name, such as invalid_grant.
func OAuthError(name string, err *identity.Error) *OAuthRefusal { return &OAuthRefusal{err, name} }

// Name is the value of the error parameter.
func (r *OAuthRefusal) Name() string { return r.name }

func (r *OAuthRefusal) Error() string { return r.err.Error() }

func (r *OAuthRefusal) Unwrap() error { return r.err }

// underOAuth reports whether a path is one of OAuth's endpoints, or would be.
func underOAuth(path string) bool {
	rest, ok := strings.CutPrefix(path, "/oauth2")
	return ok && (rest == "" || rest[0] == '/')
}

// speaksOAuth reports whether errors have the form of RFC 6749 section 5.2, also where there is no such path or method.
func (c *Call) speaksOAuth() bool {
	path := string(c.ctx.URI().PathOriginal())
	_, route := c.api.unmount(path)
	return underOAuth(path) || underOAuth(route)
}

func (r *OAuthRefusal) Hint(text string) *OAuthRefusal {
	return &OAuthRefusal{r.err.WithHint("%s", text), r.name}
}
