package gateway

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

// findings collects the errors of a configuration, each with its key.
type findings []error

func (f *findings) add(key, format string, args ...any) {
	*f = append(*f, fmt.Errorf("%s: %s", key, fmt.Sprintf(format, args...)))
}

func (f *findings) check(key string, err error) {
	if err != nil {
		f.add(key, "%v", err)
	}
}

func (f *findings) required(key, value, advice string) {
	if value == "" {
		f.add(key, "is missing; %s", advice)
	}
}

func between[T int64 | time.Duration](f *findings, key string, value, least, most T) {
	if value < least || value > most {
		f.add(key, "is %v; it must be between %v and %v", value, least, most)
	}
}

// webAddress never quotes the address, which may contain a password.
func (f *findings) webAddress(key, text string) *url.URL {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.Fragment != "":
		f.add(key, "must be an address such as https://tools.example.com")
		return new(url.URL)
	case u.User != nil:
		f.add(key, "contains credentials; use a route's secret_header")
	}
	return u
}

func (f *findings) origin(key, text string) {
	if u := f.webAddress(key, text); strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
		f.add(key, "must end after the host and port; paths belong to the routes")
	}
}

// Validate reports all errors. It reads no files.
func (c *Config) Validate() error {
	var f findings
	f.check("name", identity.ValidName(c.Name))
	c.checkListeners(&f)
	_, err := client.New(client.Options{Addresses: c.Cluster.Addresses})
	f.check("cluster.addresses", err)
	f.required("cluster.token_file", c.Cluster.TokenFile, "name a file that contains an API token with role gateway")
	f.required("spool.dir", c.Spool.Dir, "name a folder for this gateway alone")
	c.checkLimits(&f)
	if c.Log.Format != "text" && c.Log.Format != "json" {
		f.add("log.format", "is %q; it must be text or json", c.Log.Format)
	}
	if len(c.Routes) == 0 {
		f.add("routes", "is empty; add one with path, kind, upstream and application")
	}
	for i, route := range c.Routes {
		key := fmt.Sprintf("routes/%d", i)
		route.check(&f, key)
		if slices.ContainsFunc(c.Routes[:i], func(r RouteConfig) bool { return r.prefix() == route.prefix() }) {
			f.add(key+".path", "%q belongs to an earlier route; choose another path", route.Path)
		}
	}
	return errors.Join(f...)
}

func (c *Config) checkListeners(f *findings) {
	host, _, err := net.SplitHostPort(c.Listen)
	switch {
	case err != nil:
		f.add("listen", "%q is not host:port", c.Listen)
	case c.URL != "":
		f.origin("url", c.URL)
	case host == "" || net.ParseIP(host).IsUnspecified():
		f.add("url", "is required when listen is %q; give the address that agents use", c.Listen)
	}
	if _, _, err := net.SplitHostPort(c.Ops.Listen); err != nil {
		f.add("ops.listen", "%q is not host:port", c.Ops.Listen)
	}
	if (c.TLSCert == "") != (c.TLSKey == "") {
		f.add("tls_cert", "and tls_key go together")
	}
	for i, origin := range c.AllowedOrigins {
		f.origin(fmt.Sprintf("allowed_origins/%d", i), origin)
	}
}

func (c *Config) checkLimits(f *findings) {
	const most = 1 << 20
	between(f, "spool.max_mib", c.Spool.MaxMiB, 1, most)
	between(f, "limits.connections", c.Limits.Connections, 1, most)
	between(f, "limits.open_calls", c.Limits.OpenCalls, 1, most)
	between(f, "limits.open_calls_per_caller", c.Limits.OpenCallsPerCaller, 1, most)
	between(f, "limits.body_kib", c.Limits.BodyKiB, 1, most)
	between(f, "limits.buffer_mib", c.Limits.BufferMiB, c.Limits.BodyKiB/512+1, most) // one caller's half must hold a body
	between(f, "timeouts.connect", c.Timeouts.Connect, time.Millisecond, time.Minute)
	between(f, "timeouts.request", c.Timeouts.Request, time.Millisecond, time.Hour)
	between(f, "timeouts.idle", c.Timeouts.Idle, time.Millisecond, 24*time.Hour)
	between(f, "timeouts.lease_grace", c.Timeouts.LeaseGrace, time.Millisecond, 10*time.Minute)
	between(f, "timeouts.shutdown", c.Timeouts.Shutdown, 0, time.Hour)
}

func (r *RouteConfig) check(f *findings, key string) {
	if path := (&url.URL{Path: r.Path}); checkPath(path) != nil || path.EscapedPath() != r.Path || strings.HasPrefix(r.Path, "/.well-known") {
		f.add(key+".path", "is %q; it must be a plain path such as /mcp/files, outside /.well-known", r.Path)
	}
	f.check(key+".application", identity.ValidName(r.Application))
	if u := f.webAddress(key+".upstream", r.Upstream); u.RawQuery != "" && r.Kind == KindHTTP {
		f.add(key+".upstream", "has a query; remove it, because a route of kind http forwards the agent's query")
	}
	if r.Mode != "" && r.Mode != ModeEnforce && r.Mode != ModeReportOnly {
		f.add(key+".mode", "is %q; it must be %s or %s", r.Mode, ModeEnforce, ModeReportOnly)
	}
	if s := r.SecretHeader; s != nil {
		f.required(key+".secret_header.file", s.File, "name the file that contains the tool's secret")
		if !httpguts.ValidHeaderFieldName(s.Name) || !httpguts.ValidHeaderFieldValue(s.Prefix) {
			f.add(key+".secret_header", "needs a name such as Authorization, and a prefix without control characters")
		}
	}
	_, err := identity.NewScopes(r.InitialScopes)
	f.check(key+".initial_scopes", err)
	r.checkRules(f, key)
}

func (r *RouteConfig) checkRules(f *findings, key string) {
	mcpRules := len(r.Tools) + len(r.Prompts) + len(r.Resources)
	switch {
	case r.Kind != KindHTTP && r.Kind != KindMCP:
		f.add(key+".kind", "is %q; it must be %s or %s", r.Kind, KindHTTP, KindMCP)
	case r.Kind == KindHTTP && mcpRules > 0, r.Kind == KindMCP && len(r.Operations) > 0:
		f.add(key, "mixes kinds; kind http has operations, and kind mcp has tools, prompts and resources")
	case mcpRules+len(r.Operations) == 0:
		if r.Mode != ModeReportOnly {
			f.add(key, "would refuse every call; list its tools or operations with their scopes, or set mode: report-only")
		}
	case r.Kind == KindMCP:
		f.check(key, r.rules().Validate())
	default:
		_, err := newOperations(r.Operations)
		f.check(key+".operations", err)
	}
}
