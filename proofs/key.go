package proofs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"math/big"
	"strings"
)

// Bounds of RSA keys. Fewer bits are not safe, more make a signature check slow enough to be a way to keep a node busy.
const (
	minModulusBits = 2048
	maxModulusBits = 4096
	minExponent    = 3
	maxExponent    = 1<<31 - 1 // what crypto/rsa takes on every platform
	maxExponentLen = 4         // bytes
)

// Key is one public key. It is immutable.
type Key struct {
	kid        string
	thumbprint string
	alg        Algorithm
	unnamed    bool // an RSA key that came without alg
	material   material

	ed25519 ed25519.PublicKey
	ecdsa   *ecdsa.PublicKey
	rsa     *rsa.PublicKey
}

// ID is the name under which tokens refer to the key: its kid, or its thumbprint where it came without.
func (k *Key) ID() string { return k.kid }

// Algorithm is the one algorithm that the key is for. An RSA key that names none has RS256 here, and is for PS256 as well.
func (k *Key) Algorithm() Algorithm { return k.alg }

// Thumbprint is that of RFC 7638 with SHA-256, in base64url. It depends on nothing but the key itself.
func (k *Key) Thumbprint() string { return k.thumbprint }

// takes reports whether the key is for the algorithm.
func (k *Key) takes(alg Algorithm) bool { return alg == k.alg || k.unnamed && alg == PS256 }

// verify reports whether the key signed the bytes by the algorithm, which it takes.
func (k *Key) verify(alg Algorithm, signed, signature []byte) bool {
	switch alg {
	case EdDSA:
		return len(signature) == ed25519.SignatureSize && ed25519.Verify(k.ed25519, signed, signature)
	case ES256:
		digest := sha256.Sum256(signed)
		return verifyECDSA(k.ecdsa, digest[:], signature)
	case ES384:
		digest := sha512.Sum384(signed)
		return verifyECDSA(k.ecdsa, digest[:], signature)
	case PS256:
		digest := sha256.Sum256(signed)
		// The salt is as long as the digest (RFC 7518 section 3.5).
		return rsa.VerifyPSS(k.rsa, crypto.SHA256, digest[:], signature, &rsa.PSSOptions{SaltLength: rsa.PSSSaltLengthEqualsHash}) == nil
	case RS256:
		digest := sha256.Sum256(signed)
		return rsa.VerifyPKCS1v15(k.rsa, crypto.SHA256, digest[:], signature) == nil
	}
	return false
}

// material are the members of which a key is made (RFC 7518 section 6, RFC 8037 section 2).
type material struct{ kty, crv, x, y, n, e string }

// jwk are the members of a JSON Web Key (RFC 7517), before validation.
type jwk struct {
	material
	there            bool
	kid, alg, use    string
	hasKID, hasAlg   bool
	hasUse           bool
	hasOps, verifies bool   // key_ops is there; "verify" is in it
	private          string // a member that belongs into no public key
}

// read takes the value of a JWK. Errors stick to the scanner.
func (j *jwk) read(s scanner) {
	for s.Object(); s.More(); {
		name := s.Text()
		j.member(name, s)
	}
	j.there = true
}

// member takes the value of one member.
func (j *jwk) member(name string, s scanner) {
	switch name {
	case "kty":
		j.kty = s.stringOf(name)
	case "crv":
		j.crv = s.stringOf(name)
	case "x":
		j.x = s.stringOf(name)
	case "y":
		j.y = s.stringOf(name)
	case "n":
		j.n = s.stringOf(name)
	case "e":
		j.e = s.stringOf(name)
	case "alg":
		j.alg, j.hasAlg = s.stringOf(name), true
	case "kid":
		j.kid, j.hasKID = s.stringOf(name), true
	case "use":
		j.use, j.hasUse = s.stringOf(name), true
	case "key_ops":
		j.readOps(s)
	default:
		if private := sameLetters(name, "d", "p", "q", "dp", "dq", "qi", "oth", "k", "priv"); private != "" {
			j.private = private
		} else if known := sameLetters(name, "kty", "crv", "x", "y", "n", "e", "alg", "kid", "use", "key_ops"); known != "" {
			s.fail("%q is spelled in another case", known)
		}
		s.Skip()
	}
}

// sameLetters returns which of the names this one is but for upper and lower case. Names are case-sensitive, but not to
// every reader: to some, such a member is there, and may be there twice.
func sameLetters(name string, names ...string) string {
	for _, n := range names {
		if strings.EqualFold(name, n) {
			return n
		}
	}
	return ""
}

// maxOps is as many as RFC 7517 section 4.3 defines.
const maxOps = 8

// readOps wants an array of different strings.
func (j *jwk) readOps(s scanner) {
	j.hasOps, j.verifies = true, false
	var ops [maxOps]string
	s.Array()
	for n := 0; s.More(); n++ {
		if n == maxOps {
			s.fail(`"key_ops" has more than %d values`, maxOps)
			return
		}
		ops[n] = s.stringOf("key_ops")
		for _, earlier := range ops[:n] {
			if earlier == ops[n] {
				s.fail(`"key_ops" holds a value twice`)
			}
		}
		j.verifies = j.verifies || ops[n] == "verify"
	}
}

// public makes a key of the members, or says why it is of no use. The name is left to the caller.
func (j *jwk) public() (Key, error) {
	if j.private != "" {
		return Key{}, refuse(ReasonPrivateKey, "member %q belongs to a private or a shared key, which has now been sent and must be considered leaked: make a new key pair and send its public half", j.private)
	}
	var k Key
	var err error
	switch {
	case j.kty == "":
		return Key{}, refuse(ReasonMissing, `"kty" is missing; it is OKP, EC or RSA`)
	case j.kty == "OKP" && j.crv == "Ed25519":
		k.alg, k.material = EdDSA, material{kty: "OKP", crv: "Ed25519", x: j.x}
		err = k.setEd25519()
	case j.kty == "EC" && j.crv == "P-256":
		k.alg, k.material = ES256, material{kty: "EC", crv: j.crv, x: j.x, y: j.y}
		err = k.setECDSA(elliptic.P256())
	case j.kty == "EC" && j.crv == "P-384":
		k.alg, k.material = ES384, material{kty: "EC", crv: j.crv, x: j.x, y: j.y}
		err = k.setECDSA(elliptic.P384())
	case j.kty == "RSA":
		k.alg, k.unnamed, k.material = RS256, !j.hasAlg, material{kty: "RSA", n: j.n, e: j.e}
		if j.alg == string(PS256) {
			k.alg = PS256
		}
		err = k.setRSA()
	default:
		return Key{}, refuse(ReasonKey, `its "kty" and "crv" must be OKP with Ed25519, EC with P-256 or P-384, or RSA`)
	}
	switch {
	case err != nil:
		return Key{}, err
	case j.hasAlg && algorithmOf(j.alg) != k.alg:
		return Key{}, refuse(ReasonKey, `a key of its kind is used with %s only, but its "alg" differs`, k.kindAlgorithms())
	case j.hasUse && j.use != "sig":
		return Key{}, refuse(ReasonKey, `its "use" is not "sig"`)
	case j.hasOps && !j.verifies:
		return Key{}, refuse(ReasonKey, `its "key_ops" lacks "verify"`)
	}
	k.thumbprint = k.material.thumbprint()
	return k, nil
}

func (k *Key) setEd25519() error {
	x := make([]byte, ed25519.PublicKeySize)
	if err := decodeExactly(x, "x", k.material.x); err != nil {
		return err
	}
	if weakEd25519(x) {
		return refuse(ReasonKey, `its "x" is not a safe Ed25519 public key: it is not canonical, or it has a low order`)
	}
	k.ed25519 = x
	return nil
}

// kindAlgorithms names the algorithms of keys of this kind, for people.
func (k *Key) kindAlgorithms() string {
	if k.rsa != nil {
		return "RS256 or PS256"
	}
	return string(k.alg)
}

func (k *Key) setECDSA(curve elliptic.Curve) (err error) {
	size := coordinateSize(curve)
	var buffer [1 + 2*maxCoordinate]byte
	point := buffer[:1+2*size]
	point[0] = 4
	if err := decodeExactly(point[1:1+size], "x", k.material.x); err != nil {
		return err
	}
	if err := decodeExactly(point[1+size:], "y", k.material.y); err != nil {
		return err
	}
	if k.ecdsa, err = ecdsa.ParseUncompressedPublicKey(curve, point); err != nil {
		return refuse(ReasonKey, `its "x" and "y" are not a point on %s`, k.material.crv)
	}
	return nil
}

func (k *Key) setRSA() error {
	var bufferN [maxModulusBits / 8]byte
	var bufferE [maxExponentLen]byte
	n, err := decodeMember(bufferN[:], "n", k.material.n)
	if err != nil {
		return err
	}
	e, err := decodeMember(bufferE[:], "e", k.material.e)
	if err != nil {
		return err
	}
	exponent := 0
	for _, b := range e {
		exponent = exponent<<8 | int(b)
	}
	modulus := new(big.Int).SetBytes(n)
	switch bits := modulus.BitLen(); {
	case n[0] == 0 || e[0] == 0:
		return refuse(ReasonKey, `its "n" or "e" begins with a zero byte, which RFC 7518 section 2 leaves out`)
	case bits < minModulusBits || bits > maxModulusBits:
		return refuse(ReasonKey, "it has %d bits; RSA keys must have %d to %d", bits, minModulusBits, maxModulusBits)
	case modulus.Bit(0) == 0:
		return refuse(ReasonKey, `its "n" is even, so it is not a product of two large primes`)
	case exponent < minExponent || exponent > maxExponent || exponent%2 == 0:
		return refuse(ReasonKey, `its "e" must be odd, at least %d and below 2^31; it is usually 65537`, minExponent)
	}
	k.rsa = &rsa.PublicKey{N: modulus, E: exponent}
	return nil
}

// decodeExactly reads base64url of as many bytes as fit.
func decodeExactly(buffer []byte, name, text string) error {
	value, err := decodeMember(buffer, name, text)
	if err == nil && len(value) != len(buffer) {
		return wrongSize(name, len(value))
	}
	return err
}

// decodeMember reads base64url of one byte or more into the buffer.
func decodeMember(buffer []byte, name, text string) ([]byte, error) {
	if text == "" {
		return nil, refuse(ReasonMissing, "%q is missing from the key", name)
	}
	if n := segment.DecodedLen(len(text)); n > len(buffer) {
		return nil, wrongSize(name, n)
	}
	// encoding/base64 skips line breaks.
	n := 0
	ok := visible(text)
	if ok {
		var err error
		n, err = segment.Decode(buffer, []byte(text))
		ok = err == nil
	}
	if !ok || n == 0 {
		return nil, malformed("%q is not canonical unpadded base64url", name)
	}
	return buffer[:n], nil
}

func wrongSize(name string, n int) error {
	return refuse(ReasonKey, "%q has %d bytes, which is not what a key of its kind has", name, n)
}

// appendMembers appends the members that make up the key, in the order of RFC 7638 section 3.2. Their values have been
// decoded, so they hold nothing that JSON would escape.
func (m *material) appendMembers(b []byte) []byte {
	member := func(name, value string) {
		if value == "" {
			return
		}
		if b[len(b)-1] != '{' {
			b = append(b, ',')
		}
		b = append(append(append(append(append(b, '"'), name...), `":"`...), value...), '"')
	}
	member("crv", m.crv)
	member("e", m.e)
	member("kty", m.kty)
	member("n", m.n)
	member("x", m.x)
	member("y", m.y)
	return b
}

func (m *material) thumbprint() string {
	var buffer [maxModulusBits/8*4/3 + 64]byte
	text := append(m.appendMembers(append(buffer[:0], '{')), '}')
	digest := sha256.Sum256(text)
	return encode(digest[:])
}

// encode writes base64url without padding.
func encode(data []byte) string {
	var buffer [base64Digest]byte
	return string(base64.RawURLEncoding.AppendEncode(buffer[:0], data))
}

// base64Digest is the length of a SHA-256 in base64url.
const base64Digest = (sha256.Size*8 + 5) / 6
