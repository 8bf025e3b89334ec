package web

import (
	"fmt"
	"html/template"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

// Request is a browser's request. Its handler ends with Render, Reject, Redirect, Leave, Download or an error.
// All paths are relative to the cluster's public URL.
type Request struct {
	*http.Request
	API *client.Client // calls this node with the user's credential and address
	Me  *wire.Me

	site      *Site
	section   int
	page      Page
	w         http.ResponseWriter
	transport http.RoundTripper
	addresses []address
	address   address // the one that the browser uses
	status    int
	wrote     bool
	stale     atomic.Bool // the node responded without a lease
	rejection *Problem
}

func (r *Request) run() error {
	if strings.HasPrefix(r.URL.Path, assetsPath) { // error pages need them too
		return r.page.Handler(r)
	}
	if err := r.checkTransport(); err != nil {
		return err
	}
	if err := r.UseToken(r.CookieValue(signInCookie)); err != nil {
		return err
	}
	if !r.reads() {
		if err := r.checkOrigin(); err != nil {
			return err
		}
		if r.ParseForm() != nil {
			return &Problem{Status: http.StatusBadRequest, Title: "The form is damaged", Hint: "Reload the page, and send it again."}
		}
		r.wrote = true
	}
	if !r.page.Public {
		if query := r.URL.Query(); r.reads() && redactQuery(query) { // a page would repeat the secret in its fields and links
			return r.Redirect(r.URL.EscapedPath() + "?" + query.Encode())
		}
		if err := r.RequireSignIn(); err != nil {
			return err
		}
		if !r.Can(r.page.Roles...) {
			return r.missingRole(r.page.Roles)
		}
	}
	return r.page.Handler(r)
}

// redactQuery replaces each value that contains a secret, and reports whether it found one.
func redactQuery(query url.Values) (found bool) {
	for _, values := range query {
		for i, value := range values {
			if _, secret := identity.Redact(value); secret {
				values[i], found = identity.Redacted, true
			}
		}
	}
	return found
}

// UseToken makes API use another credential for the rest of this request.
func (r *Request) UseToken(token string) (err error) {
	r.API, err = client.New(client.Options{
		Addresses: []string{r.address.origin()}, Token: token, UserAgent: "deputy-web", Transport: leaseWatcher{r},
	})
	if err != nil {
		return err
	}
	r.API.Observe(r.knownIndex())
	return nil
}

// leaseWatcher notes responses that may be out of date, so that every page can warn of them.
type leaseWatcher struct{ page *Request }

func (l leaseWatcher) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := l.page.transport.RoundTrip(request)
	if err == nil && response.Header.Get(wire.HeaderFresh) == "false" {
		l.page.stale.Store(true)
	}
	return response, err
}

func (r *Request) reads() bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }

// Now returns the node's time.
func (r *Request) Now() time.Time { return r.site.Clock() }

// RequireSignIn sets Me. Without a valid sign-in, its error leads to the sign-in page and back.
func (r *Request) RequireSignIn() (err error) {
	if !r.HasSignIn() {
		return identity.Errorf(identity.CodeUnauthenticated, "you are not signed in")
	}
	r.Me, err = r.API.Me(r.Context())
	return err
}

// Redirect continues at another page with a GET. A successful POST ends with it, so that a reload repeats nothing.
func (r *Request) Redirect(path string) error { return r.redirect(r.address.path + path) }

func (r *Request) redirect(location string) error {
	r.keepIndex()
	r.w.Header().Set("Location", location)
	r.w.WriteHeader(http.StatusSeeOther)
	return nil
}

// Leave continues at a URL of another site or program, which the caller must have validated. The name describes it to the user.
// After a form, browsers apply form-action to redirects, so the response is a page that continues by itself.
func (r *Request) Leave(target, name string) error {
	u, err := url.Parse(target)
	if err != nil || slices.Contains([]string{"", "javascript", "vbscript", "data", "blob", "file"}, u.Scheme) {
		return fmt.Errorf("the address of %.80q is not safe to open", name)
	}
	if r.reads() {
		return r.redirect(target)
	}
	r.w.Header().Set("Refresh", "0; url="+target)
	return r.render(frameSection, "leave.html", map[string]any{"Name": name, "URL": template.URL(target)})
}

// Download responds with a file to save.
func (r *Request) Download(name, mediaType string, content []byte) error {
	r.w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	r.send(mediaType, content)
	return nil
}

func (r *Request) send(mediaType string, content []byte) {
	r.keepIndex()
	r.w.Header().Set("Content-Type", mediaType)
	r.w.WriteHeader(r.status)
	_, _ = r.w.Write(content) // it fails only if the browser has left
}
