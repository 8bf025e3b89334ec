// Package web is the frame of Deputy's pages: routing, cookies, browser defences, layout and error pages.
//
// A page is a handler and a template. It has no privileges: it calls the API with the user's own credential. See DESIGN.md.
package web

import (
	"context"
	"fmt"
	"html/template"
	"io/fs"
	"log/slog"
	"net/http"
	"runtime/debug"
	"sync"
	"time"

	"github.com/deputy-id/deputy/identity"
)

// Paths that the frame links to. A section must serve the first two.
const (
	LoginPath  = "/console/login"
	LogoutPath = "/console/logout"
	HomePath   = "/console"
)

// pageTimeout ends a page's retries before a proxy gives up on it.
const pageTimeout = 20 * time.Second

const contentPolicy = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// Page is one route.
type Page struct {
	Pattern string               // as for http.ServeMux, such as "GET /console/agents/{id}"; only POST may write
	Handler func(*Request) error // an error becomes an error page
	Public  bool                 // needs no sign-in; Request.Me is nil until Request.RequireSignIn
	Roles   []identity.Role      // the API needs one of these; empty: any user
	Nav     string               // label in the navigation, for users with one of the roles
}

// Section is a group of pages.
type Section struct {
	Pages []Page
	// Templates has a folder "templates". Files named _*.html define components for all sections.
	Templates fs.FS
	Funcs     template.FuncMap // for all sections
}

// Options are all required.
type Options struct {
	NodeID string
	Clock  func() time.Time
	Logger *slog.Logger
}

// Site serves the pages of one node.
type Site struct {
	Options
	sections  []Section
	mux       *http.ServeMux
	templates sync.Map // templateKey → *template.Template
}

type requestKey struct{}

// New builds a site. The navigation follows the order of the pages, and a user's first entry is their home.
func New(o Options, sections ...Section) *Site {
	s := &Site{Options: o, sections: append([]Section{{Templates: files, Pages: []Page{
		{Pattern: "GET /{$}", Handler: goHome},
		{Pattern: "GET " + HomePath, Handler: goHome},
		{Pattern: "GET " + HomePath + "/{$}", Handler: goHome},
		{Pattern: "GET " + assetsPath + "{name}", Handler: serveAsset, Public: true},
		{Pattern: "/", Handler: notFound, Public: true},
	}}}, sections...), mux: http.NewServeMux()}
	for i, section := range s.sections {
		for _, page := range section.Pages {
			s.mux.HandleFunc(page.Pattern, func(_ http.ResponseWriter, routed *http.Request) {
				r := routed.Context().Value(requestKey{}).(*Request)
				r.Request, r.section, r.page = routed, i, page
				if err := r.run(); err != nil {
					r.fail(err)
				}
			})
		}
	}
	return s
}

// Serve responds to a browser. The transport leads to the API, and the public URLs begin with the issuer.
func (s *Site) Serve(w http.ResponseWriter, request *http.Request, transport http.RoundTripper, publicURLs []string) {
	h := w.Header()
	h.Set("Content-Security-Policy", contentPolicy)
	h.Set("X-Frame-Options", "DENY")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin") // with no-referrer, forms would send "Origin: null"
	h.Set("Cache-Control", "no-store")

	r := &Request{Request: request, site: s, w: w, transport: transport, status: http.StatusOK}
	r.locate(publicURLs)
	ctx, cancel := context.WithTimeout(context.WithValue(request.Context(), requestKey{}, r), pageTimeout)
	defer cancel()
	defer func() {
		if broken := recover(); broken != nil {
			r.fail(fmt.Errorf("panic of type %T: %s", broken, debug.Stack())) // the value might contain a secret
		}
	}()
	s.mux.ServeHTTP(w, request.WithContext(ctx))
}

func goHome(r *Request) error {
	if links := r.Navigation(); len(links) > 0 {
		return r.Redirect(links[0].Path)
	}
	return notFound(r)
}

func notFound(*Request) error {
	return &Problem{Status: http.StatusNotFound, Title: "Page not found", Hint: "Check the address for typing errors."}
}
