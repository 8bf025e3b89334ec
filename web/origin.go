package web

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// address is a public URL of the cluster.
type address struct {
	scheme   string
	host     string // as browsers write it: lower case, without the default port
	path     string // "" or such as "/deputy"
	loopback bool
}

func (a address) origin() string { return a.scheme + "://" + a.host }

// locate finds the public URL that the browser uses. Headers only choose among the configured URLs. The default is the issuer,
// because a proxy may have replaced Host.
func (r *Request) locate(publicURLs []string) {
	for _, text := range publicURLs {
		u, err := url.Parse(text)
		if err != nil || u.Host == "" {
			continue
		}
		ip, _ := netip.ParseAddr(u.Hostname())
		r.addresses = append(r.addresses, address{
			scheme:   u.Scheme,
			host:     strings.TrimSuffix(strings.ToLower(u.Host), map[string]string{"http": ":80", "https": ":443"}[u.Scheme]),
			path:     strings.TrimRight(u.EscapedPath(), "/"),
			loopback: ip.IsLoopback() || strings.HasSuffix("."+u.Hostname(), ".localhost"),
		})
	}
	for _, host := range []string{r.Header.Get("X-Forwarded-Host"), r.Host} {
		if i := slices.IndexFunc(r.addresses, func(a address) bool { return strings.EqualFold(a.host, host) }); i >= 0 {
			r.address = r.addresses[i]
			return
		}
	}
	if len(r.addresses) > 0 {
		r.address = r.addresses[0]
	}
}

// PublicURL returns the absolute URL of a path such as "/console/callback".
func (r *Request) PublicURL(path string) string { return r.address.origin() + r.address.path + path }

// checkTransport refuses to put a credential on a network in clear text.
func (r *Request) checkTransport() error {
	switch {
	case len(r.addresses) == 0:
		return &Problem{Status: http.StatusServiceUnavailable, Title: "Node " + r.site.NodeID + " is starting", Hint: "Try again in a few seconds."}
	case r.address.scheme == "https" || r.address.loopback:
		return nil
	}
	return &Problem{
		Status: http.StatusForbidden, Title: "Signing in needs HTTPS", Detail: "The address " + r.PublicURL("") + " is not encrypted.",
		Hint: "An admin can set public.tls_cert or add a proxy with TLS, and then add the https address to the cluster's external URLs.",
	}
}

// checkOrigin refuses forms from other sites. SameSite is not enough: it trusts sibling domains and other ports.
func (r *Request) checkOrigin() error {
	origin := r.Header.Get("Origin")
	if origin == "" && r.Header.Get("Sec-Fetch-Site") == "same-origin" ||
		slices.ContainsFunc(r.addresses, func(a address) bool { return a.origin() == origin }) {
		return nil
	}
	return &Problem{
		Status: http.StatusForbidden, Title: "This form came from another address",
		Detail: "Nothing was changed. Deputy accepts forms only from its own pages at " + r.PublicURL("") + ".",
		Hint:   "If you use another name for this cluster, an admin can add it to the cluster's external URLs.",
		Action: "Open Deputy", Link: r.PublicURL(HomePath),
	}
}

// ReturnPath returns an untrusted path with its query if it leads to one of the site's pages, and HomePath otherwise.
func ReturnPath(text string) string {
	u, err := url.Parse(text)
	if err != nil || !strings.HasPrefix(text, HomePath+"/") && !strings.HasPrefix(text, "/oauth2/authorize?") ||
		strings.Contains(u.Path, `\`) || slices.Contains(strings.Split(u.Path, "/"), "..") || u.Path == LoginPath {
		return HomePath
	}
	return u.RequestURI()
}

// Here returns the path and query of the page that the user sees. For a POST, that is the page with the form.
func (r *Request) Here() string {
	if r.reads() {
		return ReturnPath(r.URL.RequestURI())
	}
	return ReturnPath(strings.TrimPrefix(r.Referer(), r.PublicURL("")))
}
