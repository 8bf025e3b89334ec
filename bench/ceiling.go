package bench

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/bench/result"
	"github.com/deputy-id/deputy/identity"
)

// A ceiling is a server that does only one thing, so a node cannot be faster. It reads the node's requests and responds
// with as many bytes.
const (
	ceilingEmpty  = "empty"  // returns a constant
	ceilingSign   = "sign"   // signs as many bytes as a token has, and returns the token
	ceilingVerify = "verify" // verifies the signature of the token in the request
	ceilingLookup = "lookup" // hashes the token in the request and looks it up
)

var ceilingTitles = map[string]string{
	ceilingEmpty:  "empty handler",
	ceilingSign:   "handler + sign",
	ceilingVerify: "handler + verify",
	ceilingLookup: "handler + cached lookup",
}

// Defaults and bounds of the ceilings.
const (
	DefaultBodyBytes  = 300
	DefaultTokenBytes = 690
	maxTokenBytes     = 4096

	// signaturePart is the length of a token's last segment, with the dot before it.
	signaturePart   = 1 + (ed25519.SignatureSize*8+5)/6
	signRatePath    = "/sign-rate"
	longestSignRate = 10 * time.Second
)

// CeilingOptions configure ServeCeilings.
type CeilingOptions struct {
	Kinds      []string
	BodyBytes  int                 // of every response
	TokenBytes int                 // sign: of the token
	SigningAlg identity.SigningAlg // sign: "" means EdDSA
	VerifyKey  string              // verify: the x of a JWK; "" is the key of the sign ceiling

	tokens []string // lookup: the known tokens, which are the child's spec
}

// startCeilings probes op, and starts ceilings with its sizes on the server's core.
func (b *testbed) startCeilings(ctx context.Context, op load.Operation, o CeilingOptions) (subjects []*subject, _ *result.Exchange, _ error) {
	sizes, err := b.probe(ctx, op)
	if err != nil {
		return nil, nil, err
	}
	args := []string{
		"ceiling-server", "--body-bytes", strconv.Itoa(sizes.Body), "--token-bytes", strconv.Itoa(sizes.Token),
		"--verify-key", o.VerifyKey, "--signing-alg", string(o.SigningAlg),
	}
	for _, kind := range o.Kinds {
		args = append(args, "--kind", kind)
	}
	var addresses map[string]string
	p, err := b.start(ctx, child{args: args, spec: o.tokens, cpus: b.serverCPUs}, &addresses)
	if err != nil {
		return nil, nil, err
	}
	b.onClose(p.kill)
	for _, kind := range o.Kinds {
		s := ceilingSubject("ceiling: "+ceilingTitles[kind], kind, addresses[kind], op)
		s.server = p
		subjects = append(subjects, s)
	}
	return subjects, sizes, nil
}

// ServeCeilings is the child process for the ceilings. Each has its own port.
func ServeCeilings(ctx context.Context, o CeilingOptions, in io.Reader, out io.Writer) error {
	if err := cmp.Or(
		refuse(len(o.Kinds) == 0, "--kind is missing"),
		within("--body-bytes", o.BodyBytes, 32, load.MaxResponseBytes/2),
		within("--token-bytes", o.TokenBytes, 128, maxTokenBytes),
	); err != nil {
		return err
	}
	if err := json.NewDecoder(io.LimitReader(in, maxSpec)).Decode(&o.tokens); err != nil {
		return fmt.Errorf("reading the JSON list of tokens: %w", err)
	}
	sign, err := ceilingSigner(o.SigningAlg)
	if err != nil {
		return err
	}
	public := ceilingKey().Public().(ed25519.PublicKey)
	if o.VerifyKey != "" {
		if public, err = base64.RawURLEncoding.DecodeString(o.VerifyKey); err != nil || len(public) != ed25519.PublicKeySize {
			return errors.New("--verify-key is not an Ed25519 public key in base64url")
		}
	}
	handlers := map[string]fasthttp.RequestHandler{
		ceilingEmpty: o.emptyHandler(sign), ceilingSign: o.signHandler(sign), ceilingVerify: o.verifyHandler(public), ceilingLookup: o.lookupHandler(),
	}
	addresses := make(map[string]string)
	for _, kind := range o.Kinds {
		if handlers[kind] == nil {
			return fmt.Errorf("--kind is %q; it must be empty, sign, verify or lookup", kind)
		}
		address, stop, err := serveLoopback(handlers[kind])
		if err != nil {
			return err
		}
		defer stop()
		addresses[kind] = address
	}
	if err := json.NewEncoder(out).Encode(addresses); err != nil {
		return fmt.Errorf("writing the addresses: %w", err)
	}
	awaitParent(ctx, in)
	return nil
}

// ceilingKey is no secret: no node trusts it.
func ceilingKey() ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(bytes.Repeat([]byte{7}, ed25519.SeedSize))
}

// ceilingSigner returns the standard library's fastest way to sign. Its ES256 signatures have a token's length, but not its encoding.
func ceilingSigner(alg identity.SigningAlg) (func(input []byte) []byte, error) {
	switch alg {
	case "", identity.EdDSA:
		key := ceilingKey()
		return func(input []byte) []byte { return ed25519.Sign(key, input) }, nil
	case identity.ES256:
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		return func(input []byte) []byte {
			digest := sha256.Sum256(input)
			der, err := ecdsa.SignASN1(rand.Reader, key, digest[:])
			if err != nil {
				panic("BUG: a P-256 key does not sign: " + err.Error())
			}
			return der[:ed25519.SignatureSize]
		}, err
	}
	return nil, fmt.Errorf("--signing-alg is %q; it must be one of %v", alg, identity.SigningAlgs())
}

// padded completes the start of a JSON object to the size.
func padded(start string, size int) []byte {
	fill := max(0, size-len(start)-len(`,"pad":""}`))
	return []byte(start + `,"pad":"` + strings.Repeat("x", fill) + `"}`)
}

// signingInput replaces a token's header and claims.
func (o *CeilingOptions) signingInput() []byte {
	return bytes.Repeat([]byte("e"), o.TokenBytes-signaturePart)
}

// emptyHandler also times bare signatures on request, because this process runs on the measured core.
func (o *CeilingOptions) emptyHandler(sign func([]byte) []byte) fasthttp.RequestHandler {
	response, input := padded(`{"ok":true`, o.BodyBytes), o.signingInput()
	return func(ctx *fasthttp.RequestCtx) {
		if string(ctx.Path()) == signRatePath {
			length := time.Duration(ctx.QueryArgs().GetUintOrZero("ms")) * time.Millisecond
			fmt.Fprint(ctx, rateOf(min(length, longestSignRate), func() { sign(input) }))
			return
		}
		ctx.Success("application/json", response)
	}
}

// signHandler signs constant claims, encodes the signature, and wraps the token in a response.
func (o *CeilingOptions) signHandler(sign func([]byte) []byte) fasthttp.RequestHandler {
	const before = `{"access_token":"`
	input, after := o.signingInput(), padded(`","token_type":"Bearer"`, o.BodyBytes-len(before)-o.TokenBytes)
	return func(ctx *fasthttp.RequestCtx) {
		signature := sign(input)
		ctx.SetContentType("application/json")
		body := ctx.Response.BodyWriter()
		encoded := [signaturePart]byte{'.'}
		base64.RawURLEncoding.Encode(encoded[1:], signature)
		// Writes to a response's buffer do not fail.
		_, _ = io.WriteString(body, before)
		_, _ = body.Write(input)
		_, _ = body.Write(encoded[:])
		_, _ = body.Write(after)
	}
}

// lookupHandler does the least for a known token: it parses the form of RFC 7662, hashes the token, and looks it up.
func (o *CeilingOptions) lookupHandler() fasthttp.RequestHandler {
	var lock sync.RWMutex // a real cache needs one
	known, active := make(map[[sha256.Size]byte][]byte), padded(`{"active":true`, o.BodyBytes)
	for _, token := range o.tokens {
		known[sha256.Sum256([]byte(token))] = active
	}
	return func(ctx *fasthttp.RequestCtx) {
		token := ctx.PostArgs().Peek("token")
		hash := sha256.Sum256(token)
		lock.RLock()
		response, ok := known[hash]
		lock.RUnlock()
		switch {
		case len(token) == 0:
			ctx.SetStatusCode(fasthttp.StatusBadRequest)
		case !ok:
			ctx.SetStatusCode(fasthttp.StatusNotFound)
		default:
			ctx.Success("application/json", response)
		}
	}
}

// verifyHandler does the least for an unknown token: it parses the form and verifies the signature.
func (o *CeilingOptions) verifyHandler(public ed25519.PublicKey) fasthttp.RequestHandler {
	response := padded(`{"active":true`, o.BodyBytes)
	return func(ctx *fasthttp.RequestCtx) {
		token := ctx.PostArgs().Peek("token")
		dot := bytes.LastIndexByte(token, '.')
		var buffer [ed25519.SignatureSize]byte
		switch signature, err := base64.RawURLEncoding.AppendDecode(buffer[:0], token[dot+1:]); {
		case dot < 0 || err != nil || len(signature) != len(buffer):
			ctx.SetStatusCode(fasthttp.StatusBadRequest)
		case !ed25519.Verify(public, token[:dot], signature):
			ctx.SetStatusCode(fasthttp.StatusForbidden)
		default:
			ctx.Success("application/json", response)
		}
	}
}

// rateOf repeats work for the length and returns the calls per second.
func rateOf(length time.Duration, work func()) float64 {
	calls, start := 0, time.Now()
	for ; calls == 0 || time.Since(start) < length; calls++ {
		work()
	}
	return float64(calls) / time.Since(start).Seconds()
}

// verifyRate times bare Ed25519 verification in this process.
func verifyRate(tokenBytes int) float64 {
	key, message := ceilingKey(), make([]byte, tokenBytes)
	public, signature := key.Public().(ed25519.PublicKey), ed25519.Sign(key, message)
	return rateOf(200*time.Millisecond, func() { ed25519.Verify(public, message, signature) })
}

// fetchSignRate times bare signatures in the process of the empty ceiling.
func fetchSignRate(ctx context.Context, address string, length time.Duration) (float64, error) {
	body, err := fetch(ctx, fmt.Sprintf("http://%s%s?ms=%d", address, signRatePath, length.Milliseconds()), length)
	if err != nil {
		return 0, fmt.Errorf("timing bare signatures: %w", err)
	}
	return strconv.ParseFloat(string(body), 64)
}
