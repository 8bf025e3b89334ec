package gateway

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/gateway/http1"
)

const (
	// nodeDial and firstAttempt are short, so that a dead node leaves time for the next one.
	nodeDial     = time.Second
	firstAttempt = time.Second
	maxDecision  = 256 << 10
)

// nodes connects the gateway to the cluster.
type nodes struct {
	client        *client.Client
	transport     *http.Transport
	authorization string
	deciders      []decider
	preferred     atomic.Int64 // index into deciders
}

type decider struct {
	host, path string
	pool       *http1.Pool
}

func newNodes(addresses []string, token string, config func() *tls.Config) (*nodes, error) {
	dialer := &net.Dialer{Timeout: nodeDial}
	n := &nodes{
		authorization: "SSWS " + token,
		transport:     &http.Transport{DialContext: dialer.DialContext, TLSHandshakeTimeout: nodeDial, IdleConnTimeout: time.Minute},
	}
	if config != nil {
		n.transport.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			return (&tls.Dialer{NetDialer: dialer, Config: config()}).DialContext(ctx, network, address)
		}
	}
	for _, address := range addresses {
		u, err := client.ParseAddress(address)
		if err != nil {
			return nil, err
		}
		n.deciders = append(n.deciders, decider{u.Host, u.EscapedPath() + wire.CallDecisionsPath, http1.NewPool(u, config, nodeDial)})
	}
	var err error
	n.client, err = client.New(client.Options{Addresses: addresses, Token: token, UserAgent: "deputy-gateway", Transport: n.transport})
	return n, err
}

// tryDecide asks one node, and returns nil if that gives no decision. The general client then handles failover and errors.
// It is too slow for every call: net/http needs more time for the request than the node needs for the decision.
func (n *nodes) tryDecide(ctx context.Context, call *wire.GatewayCall) *wire.GatewayDecision {
	i := n.preferred.Load()
	node := &n.deciders[i]
	request, response := fasthttp.AcquireRequest(), fasthttp.AcquireResponse()
	defer fasthttp.ReleaseRequest(request)
	defer fasthttp.ReleaseResponse(response)
	h := &request.Header
	h.SetMethod(http.MethodPost)
	h.SetRequestURI(node.path)
	h.SetHost(node.host)
	h.SetContentType("application/json")
	h.Set("Authorization", n.authorization)
	h.Set(wire.HeaderIndex, strconv.FormatUint(n.client.Index(), 10))
	encoder := json.NewEncoder(request.BodyWriter())
	encoder.SetEscapeHTML(false) // as in the client, so that both send the same arguments
	if encoder.Encode(call) != nil {
		return nil
	}
	err := node.pool.Exchange(ctx, firstAttempt, request.Write, func(r *bufio.Reader) (keepAlive bool, err error) {
		err = response.ReadLimitBody(r, maxDecision)
		return !response.ConnectionClose(), err
	})
	decision := new(wire.GatewayDecision)
	if err == nil && response.StatusCode() == http.StatusOK && json.Unmarshal(response.Body(), decision) == nil {
		return decision
	}
	if ctx.Err() == nil {
		n.preferred.CompareAndSwap(i, (i+1)%int64(len(n.deciders)))
	}
	return nil
}

func (n *nodes) close() {
	n.transport.CloseIdleConnections()
	for _, node := range n.deciders {
		node.pool.Close()
	}
}
