package tokens

import (
	"crypto/sha256"
	"errors"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
)

// MinterOptions are what a Minter is made of.
type MinterOptions struct {
	// Issuer returns the `iss` of the cluster at this moment.
	Issuer func() string
	// Checker is asked about every handle before a token is signed.
	Checker Checker
	// Cache, if any, is told of every token minted, so that this node need not check its own signature.
	Cache *Cache
}

// Minter makes tokens. It is safe for concurrent use.
type Minter struct {
	issuer  func() string
	checker Checker
	cache   *Cache
	eddsa   atomic.Pointer[Signer]
	es256   atomic.Pointer[Signer]
}

// NewMinter fails where the issuer or the checker is missing. Until SetSigner the Minter mints nothing.
func NewMinter(o MinterOptions) (*Minter, error) {
	if o.Issuer == nil {
		return nil, errors.New("tokens: MinterOptions.Issuer is missing")
	}
	if o.Checker == nil {
		return nil, errors.New("tokens: MinterOptions.Checker is missing: nothing is minted without asking about revocations")
	}
	return &Minter{issuer: o.Issuer, checker: o.Checker, cache: o.Cache}, nil
}

// SetSigner makes the Minter sign with this key where tokens want its algorithm. The public half must have reached every
// node first.
func (m *Minter) SetSigner(s *Signer) { m.signer(s.Alg()).Store(s) }

// Suspend has the Minter sign nothing more with an algorithm, until SetSigner.
func (m *Minter) Suspend(alg identity.SigningAlg) { m.signer(alg).Store(nil) }

func (m *Minter) signer(alg identity.SigningAlg) *atomic.Pointer[Signer] {
	if alg == identity.ES256 {
		return &m.es256
	}
	return &m.eddsa
}

// Mint appends the token for a grant to dst, which is returned as it was on an error. With MaxTokenBytes of
// room in dst it allocates nothing.
//
// Errors are *identity.Error: CodeNotFresh where this node has no good key or no issuer, CodeRevoked where one of
// the grant's handles was revoked since policy looked, CodeTooLarge for more claims than a token holds, and
// CodeInternal for a grant that no policy made.
func (m *Minter) Mint(dst []byte, g *policy.Grant) ([]byte, error) {
	token, _, err := m.MintSigned(dst, g)
	return token, err
}

// MintSigned is Mint, and says which key has signed: by its handle, which is in no token and ends it like those that are.
func (m *Minter) MintSigned(dst []byte, g *policy.Grant) (token []byte, key identity.Handle, err error) {
	signer, err := m.mayMint(g)
	if err != nil {
		return dst, "", err
	}
	issuer, err := m.knownIssuer()
	if err != nil {
		return dst, "", err
	}
	token, err = appendToken(dst, signer, issuer, g.Session(), g.Handles())
	if err != nil {
		return dst, "", err
	}
	if m.cache != nil {
		d := sha256.Sum256(token[len(dst):])
		m.cache.add(&d, nil)
	}
	return token, signer.handles[0], nil
}

// Ready reports why Mint would not sign for a grant now, or nil.
func (m *Minter) Ready(g *policy.Grant) error {
	_, err := m.mayMint(g)
	return err
}

// Signs reports why no token can be signed with the default algorithm now, or nil.
func (m *Minter) Signs() error {
	if _, err := m.inUse(identity.EdDSA); err != nil {
		return err
	}
	_, err := m.knownIssuer()
	return err
}

// mayMint returns the key to sign with, or why there is nothing to sign.
func (m *Minter) mayMint(g *policy.Grant) (*Signer, error) {
	if g == nil || !g.Valid() {
		return nil, identity.Errorf(identity.CodeInternal, "BUG: minting from a grant that no policy made")
	}
	signer, err := m.inUse(g.SigningAlg())
	if err != nil {
		return nil, err
	}
	if m.checker.Revoked(g.Handles()...) {
		return nil, identity.Errorf(identity.CodeRevoked, "what this session rests on has been revoked").
			WithHint("start again from the agent's own credentials, or ask who revoked it: GET /api/v1/revocations")
	}
	return signer, nil
}

func (m *Minter) knownIssuer() (string, error) {
	issuer := m.issuer()
	if issuer == "" {
		return "", identity.Errorf(identity.CodeNotFresh, "this node has not received the cluster's issuer yet").
			WithHint("ask another node, or try again shortly")
	}
	return issuer, nil
}

// inUse returns the key that signs with an algorithm now.
func (m *Minter) inUse(alg identity.SigningAlg) (*Signer, error) {
	signer := m.signer(alg).Load()
	if signer == nil {
		return nil, identity.Errorf(identity.CodeNotFresh, "this node has no token key in use for %s", alg).
			WithHint("ask another node, or try again shortly")
	}
	if m.checker.Revoked(signer.handles...) {
		return nil, identity.Errorf(identity.CodeNotFresh, "the token key of this node is revoked").
			WithHint("ask another node")
	}
	return signer, nil
}

// appendToken appends header, payload and signature.
func appendToken(dst []byte, signer *Signer, issuer string, session *identity.Session, handles []identity.Handle) ([]byte, error) {
	var w writer
	if err := w.claims(issuer, session, handles); err != nil {
		return dst, err
	}
	size := len(signer.header) + segment.EncodedLen(len(w.payload())) + 1 + segment.EncodedLen(signatureSize)
	if w.full || size > MaxTokenBytes {
		return dst, identity.Errorf(identity.CodeTooLarge, "the token would have more than %d bytes", MaxTokenBytes).
			WithHint("request fewer scopes or fewer audiences for one session")
	}
	return signer.appendSigned(dst, signer.header, w.payload())
}

// appendSigned appends one of the signer's headers, the payload and the signature of both.
func (s *Signer) appendSigned(dst []byte, header string, payload []byte) ([]byte, error) {
	start := len(dst)
	out := append(dst, header...)
	out = segment.AppendEncode(out, payload)
	signature, err := s.private.sign(out[start:])
	if err != nil {
		return dst, err
	}
	out = append(out, '.')
	return segment.AppendEncode(out, signature[:]), nil
}

// writer builds the payload of one token in its own buffer, which stays on the caller's stack. What
// does not fit is dropped and leaves full set.
//
// It writes JSON whose values need no escapes. Everything that reaches a token was held to that when it
// entered the system; the writer looks again, since one quote too many would let a name write claims.
type writer struct {
	room   [maxPayloadBytes]byte
	n      int
	full   bool
	unsafe bool
}

func (w *writer) payload() []byte { return w.room[:w.n] }

// claims writes the payload, in the order that DESIGN.md lists. What the parser would refuse in the session is
// a bug in the caller, and is caught here as far as a look at its shape and at the bytes can.
func (w *writer) claims(issuer string, s *identity.Session, handles []identity.Handle) error {
	jti, ok := strings.CutPrefix(s.ID, identity.PrefixSession)
	if !ok || len(s.Chain) == 0 || len(s.Chain) > identity.MaxChain || len(s.Audience) == 0 || len(handles) == 0 || len(handles) > MaxAncestry {
		return identity.Errorf(identity.CodeInternal, "BUG: minting from a session without id, actor, audience or handles, or with too many")
	}
	issued, expires := s.Issued.Unix(), s.Expires.Unix()
	if issued <= 0 || expires <= issued || expires-issued > identity.MaxSessionSeconds {
		return identity.Errorf(identity.CodeInternal, "BUG: minting a token from second %d to second %d", issued, expires)
	}
	actors, subject := s.Chain, s.Principal
	if subject == "" {
		actors, subject = s.Chain[1:], s.Chain[0].Agent
	}
	w.raw(`{"iss":`)
	w.text(issuer)
	w.raw(`,"sub":`)
	w.text(subject)
	w.raw(`,"aud":`)
	w.audience(s.Audience)
	w.raw(`,"client_id":`)
	w.text(s.Actor().Agent)
	if s.Scopes != "" {
		w.raw(`,"scope":`)
		w.spacedText(string(s.Scopes))
	}
	w.raw(`,"iat":`)
	w.integer(issued)
	w.raw(`,"exp":`)
	w.integer(expires)
	w.raw(`,"jti":`)
	w.text(jti)
	w.raw(`,"sid":`)
	w.text(s.ID)
	for i := len(actors) - 1; i >= 0; i-- {
		w.raw(`,"act":{"sub":`)
		w.text(actors[i].Agent)
	}
	for range actors {
		w.raw(`}`)
	}
	w.raw(`,"anc":`)
	for i, handle := range handles {
		w.separator(i)
		w.text(string(handle))
	}
	w.raw(`],"agent_type":`)
	w.text(string(s.AgentType))
	if s.Confirmation != "" {
		if !validKID(s.Confirmation) {
			return identity.Errorf(identity.CodeInternal, "BUG: minting a token bound to what is no thumbprint of a key")
		}
		w.raw(`,"cnf":{"jkt":`)
		w.text(s.Confirmation)
		w.raw(`}`)
	}
	w.raw(`}`)
	if w.unsafe {
		return identity.Errorf(identity.CodeInternal, "BUG: minting a claim that holds a character which JSON would escape")
	}
	return nil
}

// audience writes one as a string and several as an array (RFC 7519 section 4.1.3).
func (w *writer) audience(uris []string) {
	if len(uris) == 1 {
		w.text(uris[0])
		return
	}
	for i, uri := range uris {
		w.separator(i)
		w.text(uri)
	}
	w.raw(`]`)
}

// separator writes what stands before element i of an array.
func (w *writer) separator(i int) {
	if i == 0 {
		w.raw(`[`)
		return
	}
	w.raw(`,`)
}

func (w *writer) raw(s string) {
	n := copy(w.room[w.n:], s)
	w.n += n
	w.full = w.full || n < len(s)
}

func (w *writer) integer(n int64) {
	var digits [20]byte
	text := strconv.AppendInt(digits[:0], n, 10)
	copied := copy(w.room[w.n:], text)
	w.n += copied
	w.full = w.full || copied < len(text)
}

func (w *writer) text(s string) { w.textFrom('!', s) }

// spacedText is for scopes, the one claim with spaces in it.
func (w *writer) spacedText(s string) { w.textFrom(' ', s) }

func (w *writer) textFrom(least byte, s string) {
	for i := 0; i < len(s); i++ {
		if c := s[i]; c < least || c > '~' || c == '"' || c == '\\' {
			w.unsafe = true
		}
	}
	w.raw(`"`)
	w.raw(s)
	w.raw(`"`)
}
