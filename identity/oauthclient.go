package identity

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// Limits of an OAuth client. The consent page must be able to show each text in full.
const (
	MaxRedirectURIs           = 16
	MaxRedirectURILength      = 512
	MaxClientNameLength       = 100
	MaxScopeDescriptionLength = 200
)

// OAuthClient lets an agent ask users for consent in a browser.
type OAuthClient struct {
	URL               string   `codec:"u,omitempty"` // its client_id and the address of its metadata; empty: the agent's name is the id
	Pasted            bool     `codec:"p,omitempty"` // nodes never fetch the URL
	DisplayName       string   `codec:"n,omitempty"`
	RedirectURIs      []string `codec:"r"`
	Confidential      bool     `codec:"c,omitempty"` // it must authenticate with one of the agent's credentials
	MaxConsentSeconds int64    `codec:"m"`
}

// Validate checks all fields.
func (c *OAuthClient) Validate() error {
	var v violations
	v.oauthClient(c)
	return v.err("the client is not valid")
}

func (v *violations) oauthClient(c *OAuthClient) {
	if c == nil {
		return
	}
	if err := ValidClientURL(c.URL); c.URL != "" && err != nil {
		v.add("/url", "%v", err)
	}
	v.text("/display_name", c.DisplayName, MaxClientNameLength)
	v.between("/max_consent_seconds", c.MaxConsentSeconds, MinDelegationSeconds, MaxDelegationSeconds)
	if n := len(c.RedirectURIs); n == 0 || n > MaxRedirectURIs {
		v.add("/redirect_uris", "has %d entries; it needs 1 to %d", n, MaxRedirectURIs)
	}
	for i, uri := range c.RedirectURIs {
		if _, err := parseRedirect(uri); err != nil {
			v.add(fmt.Sprintf("/redirect_uris/%d", i), "%v", err)
		}
	}
}

// ValidClientURL checks a client_id that is the address of a client ID metadata document.
func ValidClientURL(text string) error {
	u, err := parseClientURI(text)
	if err != nil {
		return err
	}
	if segments := strings.Split(u.Path, "/"); !strings.HasPrefix(text, "https://") || u.Hostname() == "" || len(u.Path) < 2 ||
		slices.Contains(segments, ".") || slices.Contains(segments, "..") {
		return errors.New("must be an https URL with a path and without dot segments, such as https://example.com/client.json")
	}
	return nil
}

func parseClientURI(text string) (*url.URL, error) {
	if len(text) > MaxRedirectURILength {
		return nil, fmt.Errorf("has %d characters; at most %d are allowed", len(text), MaxRedirectURILength)
	}
	u, err := url.Parse(text)
	unsafe := func(r rune) bool { return r > '~' || !claimSafe(byte(r)) || r == '#' || r == '*' }
	if err != nil || !u.IsAbs() || u.User != nil || u.Opaque != "" || u.Host+u.Path == "" || strings.ContainsFunc(text, unsafe) {
		return nil, errors.New("must be an absolute URI in ASCII, without a user, fragment or wildcard")
	}
	return u, nil
}

// parseRedirect accepts the three kinds of RFC 8252 section 7: https, http on loopback, and a private scheme.
func parseRedirect(text string) (*url.URL, error) {
	u, err := parseClientURI(text)
	if err != nil {
		return nil, err
	}
	switch u.Scheme {
	case "https", "http":
		if u.Hostname() == "" || u.Scheme == "http" && !onLoopback(u) {
			return nil, errors.New("must use https with a host, or http with 127.0.0.1, [::1] or localhost")
		}
	case "javascript", "vbscript", "data", "blob", "file", "filesystem", "about", "view-source", "ftp", "ws", "wss":
		return nil, fmt.Errorf("has the scheme %s, which belongs to the browser; use https or the application's own scheme", u.Scheme)
	}
	for _, name := range []string{"code", "state", "iss", "error"} {
		if u.Query().Has(name) {
			return nil, fmt.Errorf("has the parameter %s, which the response needs; remove it", name)
		}
	}
	return u, nil
}

func onLoopback(u *url.URL) bool {
	host := u.Hostname()
	return host == "127.0.0.1" || host == "::1" || host == "localhost"
}

// AllowsRedirect compares a URI with the registered ones, byte for byte. Only the port of http on loopback may differ
// (RFC 8252 section 7.3).
func (c *OAuthClient) AllowsRedirect(uri string) bool {
	key := redirectKey(uri)
	return key != "" && slices.ContainsFunc(c.RedirectURIs, func(registered string) bool { return redirectKey(registered) == key })
}

func redirectKey(uri string) string {
	u, err := parseRedirect(uri)
	if err != nil {
		return ""
	}
	if u.Scheme != "http" {
		return uri
	}
	return strings.Replace(uri, u.Host, u.Hostname(), 1)
}

// RedirectTarget returns the host or private scheme of a valid redirect URI. Local means a program on the user's computer.
func RedirectTarget(uri string) (target string, local bool) {
	u, err := parseRedirect(uri)
	switch {
	case err != nil:
		return "", false
	case u.Scheme != "https" && u.Scheme != "http":
		return u.Scheme + "://" + u.Host, true
	}
	return u.Host, onLoopback(u)
}

// ScopeDescription explains a scope on the consent page.
type ScopeDescription struct {
	Scope string `codec:"s"`
	Text  string `codec:"t"`
}

// DescribeScope returns a scope in words, or "" if it has no description.
func (a *Application) DescribeScope(scope string) string {
	for _, d := range a.ScopeDescriptions {
		if d.Scope == scope {
			return d.Text
		}
	}
	return ""
}

func (v *violations) scopeDescriptions(a *Application) {
	for _, d := range a.ScopeDescriptions {
		if !a.Scopes.Contains(d.Scope) {
			v.add("/scope_descriptions", "describes %.128q, which is not among the scopes; add the scope or remove its description", d.Scope)
			continue
		}
		v.text("/scope_descriptions/"+d.Scope, d.Text, MaxScopeDescriptionLength)
	}
}
