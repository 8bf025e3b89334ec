package api

import (
	"net/netip"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/internal/forwarded"
)

// behindProxy returns the address of a trusted proxy's client, or the zero Addr if it is unknown.
func (a *API) behindProxy(ctx *fasthttp.RequestCtx, proxy netip.Addr) netip.Addr {
	return forwarded.Proxies(a.TrustedProxies).Client(proxy, func(name string) (values []string) {
		for _, value := range ctx.Request.Header.PeekAll(name) {
			values = append(values, string(value))
		}
		return values
	})
}

// TrustsProxy reports whether an address belongs to a configured proxy.
func (a *API) TrustsProxy(peer netip.Addr) bool {
	return forwarded.Proxies(a.TrustedProxies).Contains(peer)
}
