package web

import (
	"net/http"
	"strconv"
	"strings"
	"time"
)

const (
	signInCookie = "sign-in"
	indexCookie  = "index"

	// indexLifetime is longer than a serving node can lag. The cookie must expire: a restored cluster has smaller indexes.
	indexLifetime = time.Minute
)

// cookiePrefix locks cookies to the host. Safari refuses __Host- on plain loopback, so the name differs there.
func (r *Request) cookiePrefix() string {
	if r.address.scheme == "https" {
		return "__Host-deputy-"
	}
	return "deputy-local-"
}

// SetCookie sets one of the site's cookies. A lifetime of zero deletes it.
func (r *Request) SetCookie(name, value string, lifetime time.Duration) {
	seconds := int(lifetime / time.Second)
	if seconds <= 0 {
		seconds = -1
	}
	http.SetCookie(r.w, &http.Cookie{
		Name: r.cookiePrefix() + name, Value: value, Path: "/", MaxAge: seconds, HttpOnly: true, Secure: r.address.scheme == "https",
		SameSite: http.SameSiteLaxMode, // a Strict cookie would be missing after the provider's redirect
	})
}

// CookieValue returns the value of a cookie from SetCookie, or "".
func (r *Request) CookieValue(name string) string {
	if c, err := r.Cookie(r.cookiePrefix() + name); err == nil {
		return c.Value
	}
	return ""
}

// CookieNames lists the site's cookies that begin with a prefix. Browsers send the oldest first (RFC 6265 section 5.4).
func (r *Request) CookieNames(prefix string) (names []string) {
	for _, c := range r.Cookies() {
		if rest, ok := strings.CutPrefix(c.Name, r.cookiePrefix()+prefix); ok {
			names = append(names, prefix+rest)
		}
	}
	return names
}

// HasSignIn reports whether the browser sent a sign-in's secret, valid or not.
func (r *Request) HasSignIn() bool { return r.CookieValue(signInCookie) != "" }

// KeepSignIn stores a sign-in's secret in the browser.
func (r *Request) KeepSignIn(secret string, until time.Time) {
	r.SetCookie(signInCookie, secret, until.Sub(r.Now()))
	r.wrote = true
}

// ForgetSignIn removes the secret from the browser.
func (r *Request) ForgetSignIn() { r.SetCookie(signInCookie, "", 0) }

// keepIndex lets the next page see this page's writes, at any node.
func (r *Request) keepIndex() {
	if r.wrote && r.API.Index() > r.knownIndex() {
		r.SetCookie(indexCookie, strconv.FormatUint(r.API.Index(), 10), indexLifetime)
	}
}

func (r *Request) knownIndex() uint64 {
	index, err := strconv.ParseUint(r.CookieValue(indexCookie), 10, 64)
	if err != nil {
		return 0
	}
	return index
}
