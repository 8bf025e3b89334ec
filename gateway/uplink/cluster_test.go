package uplink

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
	"github.com/deputy-id/deputy/tokens"
)

const (
	issuer   = "https://deputy.example.com"
	audience = "https://files.example.com"
	lease    = 10 * time.Second
)

// cluster imitates two nodes behind an http.RoundTripper, so that it can run in virtual time.
type cluster struct {
	t      testing.TB
	n1, n2 node
	minted byte
	client *client.Client

	mu         sync.Mutex
	changed    chan struct{}
	log        string
	signer     *tokens.Signer
	index      uint64
	events     []string
	registered bool
	askNode    bool
}

type node struct {
	paused   bool      // it answers nothing
	mute     bool      // only its stream hangs
	leaseEnd time.Time // set if it cannot renew its own lease

	checkIns               int
	acknowledged, sequence uint64
	ended                  map[identity.Handle]wire.CallCounts
}

// start returns a ready uplink that follows n1.
func start(t testing.TB, boot func() time.Duration, orphans ...Orphan) (*cluster, *Uplink) {
	c := &cluster{t: t, changed: make(chan struct{})}
	c.beginLog("first", 100)
	nodes, err := client.New(client.Options{Addresses: []string{"http://n1", "http://n2"}, Transport: c})
	require.NoError(t, err)
	c.client = nodes
	u, err := New(Options{Client: nodes, Name: "g1", Instance: "0123456789abcdef", Orphans: orphans, boot: boot})
	require.NoError(t, err)
	done := make(chan error)
	go func() { done <- u.Run(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, <-done) })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	require.NoError(t, u.Ready(ctx))
	return c, u
}

func (c *cluster) change(apply func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	apply()
	close(c.changed)
	c.changed = make(chan struct{})
}

func (c *cluster) beginLog(name string, index uint64) {
	signer, err := tokens.GenerateSigner(identity.EdDSA)
	require.NoError(c.t, err)
	c.change(func() {
		c.log, c.index, c.signer, c.registered, c.n1, c.n2, c.events = name, index, signer, false, node{}, node{}, nil
		c.emit(wire.EventOpen, wire.RevocationEvent{Log: name, Heartbeat: time.Hour.Milliseconds()})
		c.emit(wire.EventSynced, wire.RevocationEvent{Index: index})
	})
}

func (c *cluster) emit(name string, e wire.RevocationEvent) {
	data, _ := json.Marshal(e)
	c.events = append(c.events, fmt.Sprintf("event: %s\ndata: %s\n\n", name, data))
}

// stop commits a revocation and requests the check-in for its fence.
func (c *cluster) stop(handles ...identity.Handle) (index uint64) {
	c.change(func() {
		c.index++
		index = c.index
		e := wire.RevocationEvent{Index: index}
		for _, h := range handles {
			e.Entries = append(e.Entries, wire.RevokedHandle{Handle: h.Hidden(), ExpiresAt: identity.InstantOf(time.Now().Add(time.Hour))})
		}
		c.emit(wire.EventCommit, e)
		c.emit(wire.EventCheckIn, wire.RevocationEvent{Index: index})
	})
	return index
}

func (c *cluster) RoundTrip(r *http.Request) (*http.Response, error) {
	n := map[string]*node{"n1": &c.n1, "n2": &c.n2}[r.Host]
	c.mu.Lock()
	if n.paused {
		c.mu.Unlock()
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	defer c.mu.Unlock()
	w := httptest.NewRecorder()
	w.Header().Set(wire.HeaderRequestID, r.Header.Get(wire.HeaderRequestID))
	var err error
	switch path.Base(r.URL.Path) {
	case "oauth-authorization-server":
		err = json.NewEncoder(w).Encode(wire.Metadata{Issuer: issuer})
	case "jwks.json":
		var ring *tokens.Keyring
		ring, err = tokens.NewKeyring([]identity.SigningKey{c.signer.SigningKey("n1", 1)})
		w.Body.Write(ring.JWKS().JSON)
	case "stream":
		body, out := io.Pipe()
		go c.stream(r.Context(), n, c.log, out)
		return &http.Response{StatusCode: http.StatusOK, Body: body}, nil
	case "lease":
		err = c.checkIn(n, w, r)
	default:
		c.registered = r.Method == http.MethodPost
		w.Header().Set(wire.HeaderIndex, fmt.Sprint(c.index))
	}
	return w.Result(), err
}

// stream repeats all events for each new reader.
func (c *cluster) stream(ctx context.Context, n *node, log string, out io.WriteCloser) {
	defer out.Close()
	for sent := 0; ctx.Err() == nil; {
		c.mu.Lock()
		events, changed, hangs, over := c.events, c.changed, n.paused || n.mute, c.log != log
		c.mu.Unlock()
		if over {
			return
		}
		for ; !hangs && sent < len(events); sent++ {
			_, _ = io.WriteString(out, events[sent])
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (c *cluster) checkIn(n *node, w http.ResponseWriter, r *http.Request) error {
	var in wire.GatewayCheckIn
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil || !c.registered || len(in.Ended) > wire.MaxEndedCalls {
		w.WriteHeader(http.StatusNotFound)
		return err
	}
	n.checkIns++
	if n.ended == nil {
		n.ended = map[identity.Handle]wire.CallCounts{}
	}
	if in.After <= n.sequence && in.Log == c.log {
		n.sequence, n.acknowledged = in.Sequence, max(n.acknowledged, in.Acknowledged)
		for _, e := range in.Ended {
			n.ended[e.Handle] = e.CallCounts
		}
	}
	valid := lease
	if !n.leaseEnd.IsZero() {
		valid = time.Until(n.leaseEnd)
	}
	return json.NewEncoder(w).Encode(wire.GatewayLease{
		ValidatorLease: wire.ValidatorLease{ValidFor: wire.Milliseconds(valid), Index: c.index, Log: c.log},
		Applied:        c.index, Sequence: n.sequence, Issuer: issuer,
		Applications: []wire.GatewayApplication{{Name: "files", Audience: audience, AskNode: c.askNode}},
	})
}

// directory has one application and no revocations.
type directory struct{}

func (directory) Application(string) (*identity.Application, bool) {
	return &identity.Application{Name: "files", Audience: audience, Scopes: "files.read", Verification: identity.VerifyOnline}, true
}

func (d directory) ApplicationByAudience(string) (*identity.Application, bool) {
	return d.Application("")
}

func (d directory) ApplicationOwning(string) (*identity.Application, bool) { return d.Application("") }
func (directory) Revoked(...identity.Handle) bool                          { return false }

// token starts a session of one minute. The agent's handle is agt_NAME#1.
func (c *cluster) token(agent string) client.Shown {
	c.minted++
	now := identity.InstantOf(time.Now())
	var grant policy.Grant
	require.NoError(c.t, policy.NewEngine().Decide(&policy.Request{
		Now: now, Issuer: issuer, Applications: directory{},
		SessionID: identity.NewID(identity.PrefixSession, now, [10]byte{c.minted}), Credential: identity.NewID(identity.PrefixCredential, now, [10]byte{}),
		Agent: &identity.Agent{
			Name: agent, Type: identity.AgentAutonomous, Status: identity.StatusActive, Generation: 1,
			DefaultScopes: "files.read", MaxSessionSeconds: 60, Applications: []string{"files"},
		},
	}, &grant))
	minter, err := tokens.NewMinter(tokens.MinterOptions{Issuer: func() string { return issuer }, Checker: directory{}})
	require.NoError(c.t, err)
	minter.SetSigner(c.signer)
	text, err := minter.Mint(nil, &grant)
	require.NoError(c.t, err)
	return client.Shown{Scheme: "Bearer", Token: string(text)}
}

func (c *cluster) claims(u *Uplink, agent string) *client.Claims {
	claims, err := u.Validate(c.t.Context(), audience, c.token(agent))
	require.NoError(c.t, err)
	return claims
}

func (c *cluster) call(u *Uplink, agent string) *Call {
	call := u.Open(c.t.Context(), c.claims(u, agent))
	require.NoError(c.t, call.Check())
	return call
}
