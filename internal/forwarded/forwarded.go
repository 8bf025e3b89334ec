// Package forwarded finds a client's address behind trusted proxies. Nodes and gateways share it, so policies see the same address.
package forwarded

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// Proxies are the networks that may name their client in X-Forwarded-For.
type Proxies []netip.Prefix

// Contains reports whether an address belongs to a trusted proxy. An unknown address does not.
func (p Proxies) Contains(peer netip.Addr) bool {
	return slices.ContainsFunc(p, func(network netip.Prefix) bool { return network.Contains(peer) })
}

// Client reads X-Forwarded-For from the right. The first address that is not a trusted proxy is the client.
//
// An unreadable header gives the zero Addr, never the proxy's address. Policies admit a proxy's network, and would thus admit
// every client of a proxy that writes the header in another way.
func (p Proxies) Client(peer netip.Addr, header func(name string) []string) netip.Addr {
	if !p.Contains(peer) {
		return peer
	}
	values := header("X-Forwarded-For")
	if len(values) == 0 {
		// Deputy reads neither of these, but a request that has one did not begin at the proxy.
		if len(header("Forwarded")) > 0 || len(header("X-Real-Ip")) > 0 {
			return netip.Addr{}
		}
		return peer
	}
	hops := strings.Split(strings.Join(values, ","), ",")
	for i := len(hops) - 1; i >= 0 && p.Contains(peer); i-- {
		peer = parseHop(strings.TrimSpace(hops[i]))
	}
	return peer
}

// ClientOf is Client for a request to a net/http server.
func (p Proxies) ClientOf(r *http.Request) netip.Addr {
	peer, _ := netip.ParseAddrPort(r.RemoteAddr) // zero: unknown
	return p.Client(peer.Addr().Unmap().WithZone(""), r.Header.Values)
}

// parseHop reads an address with an optional port. It returns the zero Addr for anything else, such as "unknown".
func parseHop(text string) netip.Addr {
	hop, err := netip.ParseAddr(text)
	if err != nil {
		withPort, err := netip.ParseAddrPort(text)
		if err != nil {
			return netip.Addr{}
		}
		hop = withPort.Addr()
	}
	return hop.Unmap().WithZone("") // a zone has a meaning only on the machine with the interface
}
