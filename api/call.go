package api

import (
	"bytes"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"time"
	"unsafe"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/proofs"
)

// Call is one request on its way through the API. Handlers can read the request, the caller and the state, but only the
// frame can change them. Calls are pooled, so a handler keeps nothing of one after it returns.
type Call struct {
	api *API
	received
	reading
	authentication

	Session Session    // the session that the request asks for, if any
	Audit   auditDraft // what the audit record needs beyond the request
	Buf     []byte     // scratch for a response that is appended by hand

	command commandPlan
	seed    *seedReader // ids and secrets that a write makes
	outcome outcome
}

// received is the request as it arrived.
type received struct {
	ctx      *fasthttp.RequestCtx
	route    *Route
	id       []byte // in idBuffer
	idBuffer [64]byte
	source   netip.Addr
	origin   *envelope // at the leader, of a request that another node has forwarded
	nested   bool      // a subrequest
	form     form
}

// reading is the state that a request is served from.
type reading struct {
	lease   time.Duration // noted before now and view
	now     identity.Instant
	view    *fsm.View
	settled bool // the log or the leader has decided, so the response needs no lease
}

// authentication is what the frame knows about the caller.
type authentication struct {
	caller    caller
	payer     string            // whose quota the request takes, if not the caller's
	identify  func(*Call) error // finds the caller in the view
	assertion *proofs.Assertion // the caller's proof, until it is used up
	account   *identity.Account // that a provider has confirmed for this request
	consulted bool              // a credential was looked up, so a refusal may depend on the state
	decoded   [maxClientCredentials]byte
}

// HTTP is the exchange below the call. Its bytes end with the handler.
func (c *Call) HTTP() *fasthttp.RequestCtx { return c.ctx }

// Route is the row of the table that the request has matched.
func (c *Call) Route() *Route { return c.route }

// ID names the request in responses, logs and audit records.
func (c *Call) ID() []byte { return c.id }

// Source is the client's address, or the zero value if it is unknown.
func (c *Call) Source() netip.Addr { return c.source }

// Forwarded reports whether another node has forwarded the request to this leader.
func (c *Call) Forwarded() bool { return c.origin != nil }

// Form holds the fields after ReadForm.
func (c *Call) Form() *form { return &c.form }

// Caller is the authenticated caller.
func (c *Call) Caller() caller { return c.caller }

// View is the one state that the request is served from.
func (c *Call) View() *fsm.View { return c.view }

// Now is the time at which the view was taken.
func (c *Call) Now() identity.Instant { return c.now }

// Lease is the lease that was noted before the view was taken.
func (c *Call) Lease() time.Duration { return c.lease }

// WhatIf returns a call of the same caller on the same state, at another time and from another address. It serves
// simulated decisions, and can't respond.
func (c *Call) WhatIf(now identity.Instant, source netip.Addr) *Call {
	other := &Call{api: c.api, reading: c.reading}
	other.route, other.id, other.caller, other.now, other.source = c.route, c.id, c.caller, now, source
	return other
}

type callPool struct{ pool sync.Pool }

// maxKeptBuffer keeps one odd answer from pinning its buffer for ever.
const maxKeptBuffer = 64 << 10

func (p *callPool) get() *Call {
	if c, ok := p.pool.Get().(*Call); ok {
		return c
	}
	return &Call{Buf: make([]byte, 0, 4<<10)}
}

func (p *callPool) put(c *Call) {
	if cap(c.Buf) > maxKeptBuffer {
		return
	}
	clear(c.Session.Audience)
	c.form.reset()
	buf, audience, form := c.Buf[:0], c.Session.Audience[:0], c.form
	*c = Call{} // by itself: a literal with fields would be made elsewhere first, and copied
	c.Buf, c.Session.Audience, c.form = buf, audience, form
	p.pool.Put(c)
}

// caller is who asks. Exactly one of the four is set on an authenticated request, except that a person's sign-in sets
// both User and Token. That token holds the current roles, and has no hash.
type caller struct {
	Token       *identity.APIToken
	Agent       *identity.Agent
	Application *identity.Application
	User        *User
	Credential  string // crd_… that an agent or application proved itself with; an API token's own tok_…; iss_… of a user's issuer

	SignIn   *identity.SignIn // if the caller presented one
	person   string
	personal bool // the user acts for themselves, not in a role
}

// ID names the caller in the log and in the audit trail.
func (c caller) ID() string {
	switch {
	case c.Token != nil && !c.personal:
		return c.Token.ID
	case c.Agent != nil:
		return c.Agent.Name
	case c.Application != nil:
		return c.Application.Name
	case c.User != nil:
		return c.User.Principal
	}
	return ""
}

// setID takes over a sane X-Request-Id, or makes one.
func (c *Call) setID(now identity.Instant) {
	if given := c.ctx.Request.Header.PeekCanonical(headerRequestID); c.usableID(given) {
		c.id = append(c.idBuffer[:0], given...)
	} else {
		// It need not be secret, only unlikely to come twice.
		var entropy [10]byte
		hi, lo := rand.Uint64(), rand.Uint32()
		for i := range 8 {
			entropy[i] = byte(hi >> (8 * i))
		}
		entropy[8], entropy[9] = byte(lo), byte(lo>>8)
		c.id = identity.AppendID(append(c.idBuffer[:0], identity.PrefixRequest...), now, entropy)
	}
	c.showID()
}

// AdoptID replaces the request's id with one from its body. It reports false if the id is not usable.
func (c *Call) AdoptID(id string) bool {
	if !c.usableID([]byte(id)) {
		return false
	}
	c.id = append(c.idBuffer[:0], id...)
	c.showID()
	return true
}

func (c *Call) usableID(id []byte) bool {
	return len(id) > 0 && len(id) <= len(c.idBuffer) && saneID(id) && !holdsSecret(id)
}

// showID says which request the answer belongs to. A route that echoes gives the caller's id back as it is, whatever it is
// made of; in the log and in the audit trail stands one that is sane.
func (c *Call) showID() {
	id := c.id
	if c.route.Echoes {
		if given := c.ctx.Request.Header.PeekCanonical(headerRequestID); len(given) > 0 && !holdsSecret(given) {
			id = given
		}
	}
	c.ctx.Response.Header.SetCanonical(headerRequestID, id)
}

// holdsSecret reports whether a request id is a secret that was sent in the wrong header: ids are logged and answered.
func holdsSecret(id []byte) bool {
	if !bytes.Contains(id, []byte("dp")) && !bytes.Contains(id, []byte("eyJ")) { // the usual ones, at no cost
		return false
	}
	_, found := identity.Redact(string(id))
	return found
}

func saneID(id []byte) bool {
	for _, c := range id {
		ok := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '-' || c == '_' || c == '.'
		if !ok {
			return false
		}
	}
	return true
}

// WantMedia holds the request to one of the media types, parameters such as charset aside.
func (c *Call) WantMedia(types ...string) error {
	got, _, _ := bytes.Cut(c.ctx.Request.Header.ContentType(), []byte{';'})
	got = bytes.TrimSpace(got)
	for _, t := range types {
		if len(got) == len(t) && EqualFold(got, t) {
			return nil
		}
	}
	return identity.Errorf(identity.CodeUnsupportedMedia, "the body's Content-Type is %.64q", got).
		WithHint("send Content-Type: %s", types[0])
}

// EqualFold compares ASCII without regard to case; b is lower case.
func EqualFold(a []byte, b string) bool {
	if len(a) != len(b) {
		return false
	}
	for i, c := range a {
		if c >= 'A' && c <= 'Z' {
			c += 'a' - 'A'
		}
		if c != b[i] {
			return false
		}
	}
	return true
}

// TextOf views bytes as a string without copying them, for lookups on the hot path.
//
// Lifetime rule: the result is valid only while the bytes are not changed, so it must not outlive the call
// that it is passed to, and nothing may keep it. Use it for map lookups, hashing and comparisons alone.
func TextOf(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// sourceOf returns the client's address, or the zero value if it is unknown.
func (a *API) sourceOf(ctx *fasthttp.RequestCtx) netip.Addr {
	if forwarded, ok := ctx.UserValue(forwardedKey).(*envelope); ok {
		return forwarded.source
	}
	client := PeerOf(ctx)
	if len(a.TrustedProxies) == 0 || !a.TrustsProxy(client) {
		return client
	}
	return a.behindProxy(ctx, client)
}

// PeerOf returns the address that the connection comes from: the client's or that of a proxy.
func PeerOf(ctx *fasthttp.RequestCtx) netip.Addr {
	tcp, ok := ctx.RemoteAddr().(*net.TCPAddr)
	if !ok {
		return netip.Addr{}
	}
	return tcp.AddrPort().Addr().Unmap()
}
