package tokens

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"math/big"

	"github.com/deputy-id/deputy/identity"
)

// signatureSize is that of Ed25519 (RFC 8032) and of ES256: r and s, 32 bytes each (RFC 7518 section 3.4).
const signatureSize = 64

// privateKey signs with the one algorithm that it is for. One of the keys is nil.
type privateKey struct {
	ed25519 ed25519.PrivateKey
	p256    *ecdsa.PrivateKey
}

// publicKey verifies what the privateKey signed.
type publicKey struct {
	ed25519 ed25519.PublicKey
	p256    *ecdsa.PublicKey
}

func generateKey(alg identity.SigningAlg) (k privateKey, err error) {
	switch alg {
	case identity.EdDSA:
		_, k.ed25519, err = ed25519.GenerateKey(rand.Reader)
	case identity.ES256:
		k.p256, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	default:
		err = fmt.Errorf("BUG: no keys for the algorithm %.32q", alg)
	}
	return k, err
}

// parsePrivate reads what secret wrote.
func parsePrivate(alg identity.SigningAlg, secret []byte) (k privateKey, err error) {
	if alg == identity.ES256 {
		k.p256, err = ecdsa.ParseRawPrivateKey(elliptic.P256(), secret)
		return k, err
	}
	if len(secret) != ed25519.SeedSize {
		return k, errors.New("not a seed of Ed25519")
	}
	k.ed25519 = ed25519.NewKeyFromSeed(secret)
	return k, nil
}

func (k privateKey) alg() identity.SigningAlg { return k.public().alg() }

// secret is what has to be stored to have the key again: 32 bytes of either kind.
func (k privateKey) secret() []byte {
	if k.p256 == nil {
		return k.ed25519.Seed()
	}
	secret, err := k.p256.Bytes()
	if err != nil {
		panic("BUG: a P-256 key that was generated has no bytes: " + err.Error())
	}
	return secret
}

func (k privateKey) public() publicKey {
	if k.p256 != nil {
		return publicKey{p256: &k.p256.PublicKey}
	}
	return publicKey{ed25519: k.ed25519.Public().(ed25519.PublicKey)}
}

func (k privateKey) sign(message []byte) (signature [signatureSize]byte, err error) {
	if k.p256 == nil {
		copy(signature[:], ed25519.Sign(k.ed25519, message))
		return signature, nil
	}
	digest := sha256.Sum256(message)
	der, err := ecdsa.SignASN1(rand.Reader, k.p256, digest[:])
	if err != nil {
		return signature, fmt.Errorf("signing a token: %w", err)
	}
	r, s := signature[:signatureSize/2], signature[signatureSize/2:]
	takeInteger(s, takeInteger(r, der[2:]))
	var room [signatureSize / 4]big.Word // keeps the number off the heap
	if n := new(big.Int).SetBits(room[:0]).SetBytes(s); n.Cmp(halfOrder) > 0 {
		n.Sub(elliptic.P256().Params().N, n).FillBytes(s)
	}
	return signature, nil
}

// takeInteger copies the first INTEGER of a signature in DER to the end of dst, and returns what follows it. The standard
// library wrote these bytes, and each length in them has one byte.
func takeInteger(dst, der []byte) (rest []byte) {
	value, rest := der[2:2+der[1]], der[2+der[1]:]
	value = value[max(0, len(value)-len(dst)):] // without the zero that keeps it positive
	copy(dst[len(dst)-len(value):], value)
	return rest
}

// halfOrder is half of the order of P-256. Of a signature (r, s) anybody can make another, (r, -s), without the key. One
// token has one spelling, so that only the smaller s is written and accepted. Verifiers elsewhere take either.
var halfOrder = new(big.Int).Rsh(elliptic.P256().Params().N, 1)

// parsePublic reads what bytes wrote.
func parsePublic(alg identity.SigningAlg, public []byte) (k publicKey, err error) {
	switch alg {
	case identity.EdDSA:
		if len(public) != ed25519.PublicKeySize {
			return k, fmt.Errorf("it has %d bytes; an Ed25519 key has %d", len(public), ed25519.PublicKeySize)
		}
		k.ed25519 = append(k.ed25519, public...)
	case identity.ES256:
		if k.p256, err = ecdsa.ParseUncompressedPublicKey(elliptic.P256(), public); err != nil {
			return k, errors.New("it is not the uncompressed point of a P-256 key")
		}
	default:
		return k, fmt.Errorf("its algorithm is %.32q; known are %v", alg, identity.SigningAlgs())
	}
	return k, nil
}

func (k publicKey) known() bool { return k.ed25519 != nil || k.p256 != nil }

func (k publicKey) alg() identity.SigningAlg {
	if k.p256 != nil {
		return identity.ES256
	}
	return identity.EdDSA
}

func (k publicKey) bytes() []byte {
	if k.p256 == nil {
		return k.ed25519
	}
	point, err := k.p256.Bytes()
	if err != nil {
		panic("BUG: a P-256 key that was parsed has no bytes: " + err.Error())
	}
	return point
}

func (k publicKey) verify(message []byte, signature *[signatureSize]byte) bool {
	if k.p256 == nil {
		return ed25519.Verify(k.ed25519, message, signature[:])
	}
	r, s := new(big.Int).SetBytes(signature[:signatureSize/2]), new(big.Int).SetBytes(signature[signatureSize/2:])
	digest := sha256.Sum256(message)
	return s.Cmp(halfOrder) <= 0 && ecdsa.Verify(k.p256, digest[:], r, s)
}

// members are those that RFC 7638 section 3.2 has a thumbprint made from, in its order and spelling.
func (k publicKey) members() string {
	encode := base64.RawURLEncoding.EncodeToString
	if k.p256 == nil {
		return `"crv":"Ed25519","kty":"OKP","x":"` + encode(k.ed25519) + `"`
	}
	point := k.bytes()[1:] // x and y, after the byte that says so
	return `"crv":"P-256","kty":"EC","x":"` + encode(point[:32]) + `","y":"` + encode(point[32:]) + `"`
}

func (k publicKey) thumbprint() string {
	digest := sha256.Sum256([]byte("{" + k.members() + "}"))
	return base64.RawURLEncoding.EncodeToString(digest[:])
}
