package gateway

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/gateway/http1"
)

// nodeDial is short, so that a dead node leaves time for the next one.
const nodeDial = 2 * time.Second

// nodeTransport carries the requests to nodes. Decisions take a faster path, because calls wait for them.
type nodeTransport struct {
	decisions map[string]*http1.Pool // by host
	others    *http.Transport
}

func newNodeTransport(addresses []string, config func() *tls.Config) *nodeTransport {
	dialer := &net.Dialer{Timeout: nodeDial}
	t := &nodeTransport{
		decisions: map[string]*http1.Pool{},
		others:    &http.Transport{DialContext: dialer.DialContext, TLSHandshakeTimeout: nodeDial, IdleConnTimeout: time.Minute},
	}
	if config != nil {
		t.others.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			return (&tls.Dialer{NetDialer: dialer, Config: config()}).DialContext(ctx, network, address)
		}
	}
	for _, address := range addresses {
		if u, err := client.ParseAddress(address); err == nil { // client.New reports the error
			t.decisions[u.Host] = http1.NewPool(u, config, nodeDial)
		}
	}
	return t
}

func (t *nodeTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if pool, ok := t.decisions[r.URL.Host]; ok && strings.HasSuffix(r.URL.Path, wire.CallDecisionsPath) {
		return pool.RoundTrip(r)
	}
	return t.others.RoundTrip(r)
}

func (t *nodeTransport) close() {
	t.others.CloseIdleConnections()
	for _, pool := range t.decisions {
		pool.Close()
	}
}
