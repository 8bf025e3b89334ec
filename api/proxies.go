package api

import (
	"bytes"
	"net/netip"

	"github.com/valyala/fasthttp"
)

// headersOfProxies are other headers in which a proxy names its client. Deputy reads none of them, but a request that
// has one did not begin at the proxy.
var headersOfProxies = [...]string{"Forwarded", "X-Real-Ip"}

// behindProxy returns the address of a trusted proxy's client; the zero Addr where it is not known. X-Forwarded-For is believed only from the
// configured proxies, and read from the right: the first address that is not such a proxy is the client.
//
// What can't be read is an unknown address, and never that of the proxy: policies let a proxy's network in, and so would
// let in every client of a proxy that writes the header in another way.
func (a *API) behindProxy(ctx *fasthttp.RequestCtx, client netip.Addr) netip.Addr {
	headers := ctx.Request.Header.PeekAll(fasthttp.HeaderXForwardedFor)
	if len(headers) == 0 {
		for _, name := range headersOfProxies {
			if len(ctx.Request.Header.PeekAll(name)) > 0 {
				return netip.Addr{}
			}
		}
		return client
	}
	hops := bytes.Split(bytes.Join(headers, []byte{','}), []byte{','})
	for i := len(hops) - 1; i >= 0 && a.TrustsProxy(client); i-- {
		client = readHop(string(bytes.TrimSpace(hops[i])))
	}
	return client
}

// readHop reads one element of X-Forwarded-For: an address, which some proxies follow with the port that the client
// connected from. It returns the zero Addr for anything else, such as "unknown".
func readHop(text string) netip.Addr {
	hop, err := netip.ParseAddr(text)
	if err != nil {
		withPort, err := netip.ParseAddrPort(text)
		if err != nil {
			return netip.Addr{}
		}
		hop = withPort.Addr()
	}
	return hop.Unmap().WithZone("") // a zone means something only at the machine that has the interface
}

// TrustsProxy reports whether an address is that of a configured proxy. An unknown one is not.
func (a *API) TrustsProxy(peer netip.Addr) bool {
	for _, prefix := range a.TrustedProxies {
		if prefix.Contains(peer) {
			return true
		}
	}
	return false
}
