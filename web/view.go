package web

import (
	"net/url"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// View is the dot of a page's template.
type View struct {
	Data any      // from the handler
	Me   *wire.Me // nil without a sign-in
	r    *Request
}

// Node returns the id of the serving node.
func (v *View) Node() string { return v.r.site.NodeID }

// Stale reports whether the node responded without a lease.
func (v *View) Stale() bool { return v.r.stale.Load() }

// Navigation lists the pages for the user's roles.
func (v *View) Navigation() []Link { return v.r.Navigation() }

// Can reports whether the user has one of the roles.
func (v *View) Can(roles ...identity.Role) bool { return v.r.Can(roles...) }

// Here is Request.Here.
func (v *View) Here() string { return v.r.Here() }

// Elsewhere lists this page's URL at the cluster's other public addresses.
func (v *View) Elsewhere() (urls []string) {
	for _, a := range v.r.addresses {
		if u := a.origin() + a.path + v.Here(); a != v.r.address && (a.scheme == "https" || a.loopback) && !slices.Contains(urls, u) {
			urls = append(urls, u)
		}
	}
	return urls
}

// Rejection returns the error that was passed to Reject, or nil.
func (v *View) Rejection() *Problem { return v.r.rejection }

// Query returns a query parameter.
func (v *View) Query(name string) string { return v.r.URL.Query().Get(name) }

// With returns this page's URL with one parameter changed, or removed if it is empty. A list starts again at its first page.
func (v *View) With(name, value string) string {
	u, query := *v.r.URL, v.r.URL.Query()
	query.Del("after")
	if query.Del(name); value != "" {
		query.Set(name, value)
	}
	u.RawQuery = query.Encode()
	return v.r.address.path + u.RequestURI()
}

// Tab returns a link that sets a query parameter, for the component "tab".
func (v *View) Tab(label, name, value string) Link {
	return Link{Label: label, Path: strings.TrimPrefix(v.With(name, value), v.r.address.path), Current: v.Query(name) == value}
}

// Field is a form field, for the components "input", "password" and "textarea".
type Field struct {
	Name, Label, Hint, Value, Error string

	sent bool
}

// Field returns a field with the user's input and its error. Name it like the API's JSON field, so that errors find it.
// It reads only a posted form, so a link cannot replace a stored value.
func (v *View) Field(name, label string, hint ...string) Field {
	return v.field(v.r.PostForm, name, label, hint)
}

// QueryField is a Field that reads the query, for GET forms and for values that any link may fill in.
func (v *View) QueryField(name, label string, hint ...string) Field {
	return v.field(v.r.URL.Query(), name, label, hint)
}

func (v *View) field(input url.Values, name, label string, hint []string) Field {
	f := Field{Name: name, Label: label, Hint: strings.Join(hint, " "), Value: input.Get(name), sent: input.Has(name)}
	if v.r.rejection != nil {
		for _, e := range v.r.rejection.Fields {
			if strings.HasPrefix(e.Pointer+"/", "/"+name+"/") {
				f.Error = sentence(e.Detail)
			}
		}
	}
	return f
}

// Or sets the value that the field has before the user sends the form.
func (f Field) Or(value any) Field {
	if !f.sent {
		f.Value = textOf(value)
	}
	return f
}
