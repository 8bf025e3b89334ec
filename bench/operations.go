package bench

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/bench/result"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/tokens"
)

const (
	tokenPath      = "/oauth2/token"
	introspectPath = "/oauth2/introspect"
	mintForm       = "grant_type=client_credentials"

	formHeader = "Content-Type: application/x-www-form-urlencoded\r\n"
	jsonHeader = "Content-Type: application/json\r\n"

	// MaxPool bounds the tokens that are minted in advance: about 200 MB.
	MaxPool         = 250_000
	poolConnections = 32
	// nonceAge is how long a DPoP nonce is used. Nodes accept theirs for four minutes.
	nonceAge = 45 * time.Second
)

// post returns the head of a request up to the value of Content-Length, with no more headers than a lean client sends.
func post(path string, headers ...string) string {
	return "POST " + path + " HTTP/1.1\r\nHost: deputy.invalid\r\n" + strings.Join(headers, "") + "Content-Length: "
}

func basicHeader(c client.Credentials) string {
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(url.QueryEscape(c.ID)+":"+url.QueryEscape(c.Secret))) + "\r\n"
}

func adminHeader(token string) string { return "Authorization: SSWS " + token + "\r\n" }

// assemble writes a head from post and the parts of a body into the call's buffer.
func assemble(call *load.Call, head string, body ...string) []byte {
	length := 0
	for _, part := range body {
		length += len(part)
	}
	b := strconv.AppendInt(append(call.Buffer[:0], head...), int64(length), 10)
	b = append(b, "\r\n\r\n"...)
	for _, part := range body {
		b = append(b, part...)
	}
	call.Buffer = b
	return b
}

// expect fails a response that lacks the text.
func expect(body []byte, text string) load.Failure {
	if !bytes.Contains(body, []byte(text)) {
		return result.ErrorUnexpected
	}
	return ""
}

// expectActive checks the introspection of a token that must be active.
func expectActive(body []byte) load.Failure {
	if expect(body, `"active":true`) == "" {
		return ""
	}
	return cmp.Or(expect(body, `"active":false`), result.ErrorGoodTokenRefused)
}

// tokenIn returns the token in the response to a mint, or nothing.
func tokenIn(body []byte) []byte {
	_, rest, _ := bytes.Cut(body, []byte(`"access_token":"`))
	token, _, _ := bytes.Cut(rest, []byte(`"`))
	return token
}

// claims returns what the agent's tokens must contain.
func (f *fixture) claims() *tokens.Claims {
	return &tokens.Claims{
		Subject: f.agent.ID, ClientID: f.agent.ID, AgentType: identity.AgentAutonomous, Audience: []string{f.audience()}, Scopes: f.scopes(),
	}
}

// grant is an operation that gets tokens with the wanted claims.
func (f *fixture) grant(name string, want *tokens.Claims, request func(*load.Call) []byte) load.Operation {
	return load.Operation{Name: name, Request: request, Check: func(call *load.Call, body []byte) load.Failure {
		if len(tokenIn(body)) == 0 {
			return result.ErrorUnexpected
		}
		f.evidence.keep(call, keptResponse{body: body, want: want})
		return ""
	}}
}

// mint gets tokens with the agent's secret.
func (f *fixture) mint() load.Operation {
	request := assemble(new(load.Call), post(tokenPath, basicHeader(f.agent), formHeader), mintForm)
	return f.grant("mint", f.claims(), func(*load.Call) []byte { return request })
}

// mintWithKey registers a key for the agent, and returns mints with private_key_jwt and with DPoP. Each request has its own signature.
func (b *testbed) mintWithKey(ctx context.Context) (asserted, bound load.Operation, err error) {
	key, err := client.NewKey()
	if err != nil {
		return asserted, bound, err
	}
	if err := b.create(ctx, client.Request{Path: agentsPath + "/" + b.agent.ID + "/credentials", Body: wire.CredentialRequest{JWKS: key.JWK()}}, nil); err != nil {
		return asserted, bound, fmt.Errorf("registering a key for %s: %w", b.agent.ID, err)
	}
	rest := "&client_assertion_type=" + url.QueryEscape("urn:ietf:params:oauth:client-assertion-type:jwt-bearer") + "&" + mintForm
	asserted = b.grant("mint", b.claims(), func(call *load.Call) []byte {
		return assemble(call, post(tokenPath, formHeader), "client_assertion=", key.Assertion(b.agent.ID, b.issuer, time.Now()), rest)
	})

	withProof := func(call *load.Call, nonce string) []byte {
		proof := key.Proof(http.MethodPost, strings.TrimRight(b.issuer, "/")+tokenPath, nonce, "", time.Now())
		return assemble(call, post(tokenPath, basicHeader(b.agent), wire.HeaderDPoP+": "+proof+"\r\n", formHeader), mintForm)
	}
	nonces, want := make([]nonce, len(b.nodes)), b.claims()
	want.Confirmation = key.Thumbprint()
	bound = b.grant("mint", want, func(call *load.Call) []byte {
		return withProof(call, nonces[call.Node].get(ctx, b.nodes[call.Node], func() []byte { return withProof(call, "") }))
	})
	return asserted, bound, nil
}

// nonce caches the DPoP nonce of one node.
type nonce struct {
	lock    sync.Mutex
	text    string
	expires time.Time
}

// get renews an old nonce as a client does, with a proof that has none. If that fails, the node refuses the mints, and
// the generator counts them.
func (n *nonce) get(ctx context.Context, node load.Node, withoutNonce func() []byte) string {
	n.lock.Lock()
	defer n.lock.Unlock()
	if time.Now().Before(n.expires) {
		return n.text
	}
	conn := load.Conn{Node: node}
	defer conn.Close()
	response, _ := conn.Do(ctx, withoutNonce())
	n.expires = time.Now().Add(time.Second) // the next attempt
	for line := range strings.Lines(string(response.Head)) {
		if name, value, _ := strings.Cut(line, ":"); strings.EqualFold(name, wire.HeaderDPoPNonce) {
			n.text, n.expires = strings.TrimSpace(value), time.Now().Add(nonceAge)
		}
	}
	return n.text
}

// introspect checks the tokens that pick chooses. All must be active.
func (f *fixture) introspect(pick func(*load.Call) *string) load.Operation {
	head := post(introspectPath, basicHeader(f.application), formHeader)
	return load.Operation{
		Name: "introspect",
		Request: func(call *load.Call) []byte {
			token := pick(call)
			call.State = token
			return assemble(call, head, "token=", *token) // a token needs no escaping
		},
		Check: func(call *load.Call, body []byte) load.Failure {
			failure := expectActive(body)
			if failure == "" {
				f.evidence.keep(call, keptResponse{body: body, token: *call.State.(*string)})
			}
			return failure
		},
	}
}

// revoke ends the sessions of the tokens that pick chooses, and calls done after each success.
func (b *testbed) revoke(fenced bool, pick func(*load.Call) string, done func(*load.Call)) load.Operation {
	query, want := "", `"committed":true`
	if fenced {
		query, want = "?wait=fenced", `"fenced":true`
	}
	rest := query + " HTTP/1.1\r\nHost: deputy.invalid\r\n" + adminHeader(b.Token) + "Content-Length: "
	return load.Operation{
		Name: "revoke",
		Request: func(call *load.Call) []byte {
			session := "unreadable" // the node refuses this id, and the failure counts
			if claims, err := tokens.Decode([]byte(pick(call))); err == nil {
				session = claims.SessionID
			}
			return assemble(call, "DELETE /api/v1/sessions/"+session+rest)
		},
		Check: func(call *load.Call, body []byte) load.Failure {
			failure := cmp.Or(expect(body, `"committed":true`), expect(body, want))
			if failure == "" {
				done(call)
			}
			return failure
		},
	}
}

// delegate creates delegations, each between another pair of the population.
func (b *testbed) delegate(people *population) load.Operation {
	const apart = 618_033 // the golden section of the million pairs spreads any number of connections evenly
	head := post(delegationsPath, adminHeader(b.Token), jsonHeader)
	var scopes []string
	for _, lent := range lentScopes {
		scopes = append(scopes, strings.Join(lent.List(), `","`))
	}
	return load.Operation{
		Name: "delegation", Status: http.StatusCreated,
		Request: func(call *load.Call) []byte {
			n := call.Connection*apart%(writePrincipals*writeAgents) + call.Sequence
			principal, agent := people.pair(n)
			return assemble(call, head, `{"principal_id":"`, people.principalID(principal), `","agent_id":"`, people.agentName(agent),
				`","scopes":["`, scopes[n%len(scopes)], `"],"duration_seconds":`, strconv.Itoa(int(people.lifetime(n)/time.Second)),
				delegationEnd)
		},
		Check: func(_ *load.Call, body []byte) load.Failure { return expect(body, `"id":"`+identity.PrefixDelegation) },
	}
}

// pool holds tokens that were minted in advance.
type pool struct {
	tokens []string
	taken  atomic.Int64
	reused atomic.Int64 // by next, because there were too few
}

// cycle picks the tokens over and over.
func (p *pool) cycle(call *load.Call) *string { return &p.tokens[call.N%uint64(len(p.tokens))] }

// next picks each token once.
func (p *pool) next(*load.Call) *string {
	n := int(p.taken.Add(1) - 1)
	if n >= len(p.tokens) {
		p.reused.Add(1)
	}
	return &p.tokens[n%len(p.tokens)]
}

// mintPool gets count tokens from the nodes.
func (f *fixture) mintPool(ctx context.Context, nodes []load.Node, mint load.Operation, count int) (*pool, error) {
	if count > MaxPool {
		return nil, fmt.Errorf("the run needs %d tokens in advance, and the limit is %d; shorten it or lower its rate", count, MaxPool)
	}
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	p := &pool{tokens: make([]string, count)}
	// A connection stops at its first failure. The others go on, so that a cluster with a dead node can be measured.
	var minted atomic.Int64
	var group errgroup.Group
	for i := range max(min(poolConnections, count), len(nodes)) {
		group.Go(func() error {
			conn := load.Conn{Node: nodes[i%len(nodes)]}
			defer conn.Close()
			request := mint.Request(new(load.Call))
			for int(minted.Load()) < count && ctx.Err() == nil {
				response, err := conn.Do(ctx, request)
				token := tokenIn(response.Body)
				if len(token) == 0 {
					return cmp.Or(err, fmt.Errorf("%s returned %d %.300s", conn.Node.Address, response.Status, response.Body))
				}
				if n := int(minted.Add(1)); n <= count {
					p.tokens[n-1] = string(token)
				}
			}
			return ctx.Err()
		})
	}
	if err := group.Wait(); int(minted.Load()) < count {
		return nil, fmt.Errorf("minting tokens in advance: %w", err)
	}
	f.tokenBytes = len(p.tokens[0])
	return p, nil
}
