package api

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/fasthttp/router"
	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/identity"
)

// The issuer and the other URLs of the cluster may have a path, as https://company.example/deputy has. Some proxies take it
// off a request and others leave it, so every route is found with it and without.

// mountKey marks a request whose path began with that of a URL of the cluster, and holds it.
const mountKey = "deputy-mount"

// mounts are the paths of the cluster's URLs, as one state of the settings has them.
type mounts struct {
	settings *identity.Settings
	paths    []string // such as /deputy, the longest first
}

func (a *API) mountPaths() []string {
	settings := a.FSM.View().Settings()
	if known := a.mounts.Load(); known != nil && known.settings == settings {
		return known.paths
	}
	found := &mounts{settings: settings}
	for _, text := range append([]string{settings.Issuer}, settings.ExternalURLs...) {
		if base, err := url.Parse(text); err == nil && strings.Trim(base.Path, "/") != "" {
			found.paths = append(found.paths, strings.TrimRight(base.EscapedPath(), "/"))
		}
	}
	slices.SortFunc(found.paths, func(x, y string) int { return cmp.Compare(len(y), len(x)) })
	a.mounts.Store(found)
	return found.paths
}

// unmount splits a path into that of a URL of the cluster, "" where it has none, and that of a route.
func (a *API) unmount(path string) (mount, route string) {
	for _, mount := range a.mountPaths() {
		if rest, ok := strings.CutPrefix(path, mount); ok && strings.HasPrefix(rest, "/") {
			return mount, rest
		}
		// RFC 8414 section 3.1 puts the issuer's path behind that of the document.
		if rest, ok := strings.CutSuffix(path, mount); ok && strings.HasPrefix(rest, "/.well-known/") {
			return mount, rest
		}
	}
	return "", path
}

// mounted looks for the route of a path that there is none for, as it came.
func (a *API) mounted(r *router.Router, notFound fasthttp.RequestHandler) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) {
		mount, path := a.unmount(string(ctx.URI().PathOriginal()))
		if mount == "" || ctx.UserValue(mountKey) != nil {
			notFound(ctx)
			return
		}
		ctx.SetUserValue(mountKey, mount)
		ctx.URI().SetPath(path)
		r.Handler(ctx)
	}
}

// mount is what a path in the answer has to begin with.
func (c *Call) mount() string {
	mount, _ := c.ctx.UserValue(mountKey).(string)
	return mount
}
