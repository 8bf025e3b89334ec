package identity

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"strings"
)

// CredentialKind says how a credential proves its holder.
type CredentialKind string

// Released kinds.
const (
	CredentialSecret CredentialKind = "client_secret"   // 256 random bits, stored as SHA-256
	CredentialKeys   CredentialKind = "private_key_jwt" // public keys, whose private halves sign assertions (RFC 7523)

	// CredentialWorkload is the token of a platform that runs the holder, such as a Kubernetes service account's: the holder
	// keeps no secret. Since format 2.
	CredentialWorkload CredentialKind = "workload_token"
)

// Credential proves that a caller is the agent or application it is filed under. A token carries the id of
// the credential it was asked for with, so that revoking a leaked credential kills what it minted.
type Credential struct {
	ID      string         `codec:"i"` // crd_…
	Kind    CredentialKind `codec:"k"`
	Hash    []byte         `codec:"h,omitempty"` // SHA-256 of the secret's text
	Created Instant        `codec:"ct"`
	Expires Instant        `codec:"et,omitempty"` // zero: never
	By      string         `codec:"b,omitempty"`  // id of the API token that filed it; empty where format 1 was in force

	// Of CredentialKeys, exactly one of the two; of CredentialWorkload, the platform's, and none where its issuer has discovery.
	Keys    string `codec:"ky,omitempty"` // a JWKS of public keys (RFC 7517)
	KeysURI string `codec:"ku,omitempty"` // where the holder publishes it

	// Of CredentialWorkload: the claims that name the holder.
	Issuer  string `codec:"is,omitempty"` // may be empty for a SPIFFE ID
	Subject string `codec:"su,omitempty"`
}

// MaxWorkloadSubject bounds Credential.Subject: a SPIFFE ID has up to 2048 bytes, and none that people choose comes close.
const MaxWorkloadSubject = 512

const spiffePrefix = "spiffe://"

// ActiveAt reports whether the credential may be used at now.
func (c *Credential) ActiveAt(now Instant) bool { return c.Expires.IsZero() || now < c.Expires }

// Validate holds what a credential consists of to its kind. What is in a JWKS is for those to judge who can read it.
func (c *Credential) Validate() error {
	var v violations
	switch c.Kind {
	case CredentialSecret:
		if len(c.Hash) != sha256.Size || c.Keys != "" || c.KeysURI != "" {
			v.add("/kind", "is %s, which has a hash of %d bytes and no keys", c.Kind, sha256.Size)
		}
	case CredentialKeys:
		v.keys("/jwks", c.Keys, "/jwks_uri", c.KeysURI)
		if len(c.Hash) != 0 {
			v.add("/kind", "is %s, which has no hash", c.Kind)
		}
		if c.Keys == "" && c.KeysURI == "" {
			v.add("/jwks", "is missing; register public keys, or their jwks_uri")
		}
	case CredentialWorkload:
		c.validateWorkload(&v)
	default:
		v.add("/kind", "is %q; it must be %s, %s or %s", c.Kind, CredentialSecret, CredentialKeys, CredentialWorkload)
	}
	if c.Kind != CredentialWorkload && (c.Issuer != "" || c.Subject != "") {
		v.add("/kind", "is %s, which has no issuer or subject", c.Kind)
	}
	return v.err("the credential is not valid")
}

func (c *Credential) validateWorkload(v *violations) {
	v.keys("/jwks", c.Keys, "/jwks_uri", c.KeysURI)
	if len(c.Hash) != 0 {
		v.add("/kind", "is %s, which has no hash", c.Kind)
	}
	switch {
	case c.Subject == "":
		v.add("/subject", "is missing; it is the sub of the platform's tokens, such as system:serviceaccount:NAMESPACE:NAME")
	default:
		v.text("/subject", c.Subject, MaxWorkloadSubject)
	}
	switch {
	case c.Issuer != "":
		v.webAddress("/issuer", c.Issuer)
	case !strings.HasPrefix(c.Subject, spiffePrefix):
		v.add("/issuer", "is missing; only the tokens of SPIFFE IDs may have none")
	case c.Keys == "" && c.KeysURI == "":
		v.add("/jwks", "is missing; without an issuer the keys of the trust domain can't be discovered")
	}
}

// HashSecret is how secrets of 256 random bits are stored: such a secret needs no slow hash.
func HashSecret(secret string) [sha256.Size]byte {
	var room [64]byte // holds any secret that the system has made: converting it would allocate
	return sha256.Sum256(append(room[:0], secret...))
}

// MatchSecret returns the unexpired secret credential that secret opens, or nil. Every candidate is
// compared in constant time.
func MatchSecret(credentials []Credential, secret [sha256.Size]byte, now Instant) *Credential {
	var match *Credential
	for i := range credentials {
		c := &credentials[i]
		if c.Kind != CredentialSecret || !c.ActiveAt(now) {
			continue
		}
		if subtle.ConstantTimeCompare(c.Hash, secret[:]) == 1 {
			match = c
		}
	}
	return match
}

// Redacted stands where a text held what looks like a secret.
const Redacted = "[redacted]"

// People and programs send secrets in the wrong place: a token where an id belongs, a client's secret in a URL. Errors,
// logs and records quote what was sent, so they go through Redact.
const (
	// fewestSecret is how many characters after its prefix make a secret, also one that an error has cut off. One with
	// fewer gives nothing away.
	fewestSecret = 8
	// longName is longer than the names that begin like a secret. Shorter runs need a capital letter as well, which
	// random text has and names hardly ever.
	longName = 40

	jwtPrefix = "eyJ" // `{"` in base64url, with which the header of every JWT begins
	pemPrefix = "-----BEGIN "
	pemSuffix = "-----END "
)

// Beginnings of secrets.
var (
	// Those of this project: of clients, API tokens, join tokens and sign-ins.
	secretPrefixes = [...]string{"dps_", "dpr_", "dpt_", "dpj_", "dpu_"}
	// What base64 makes of ':' and such a prefix, as in Basic credentials, at each place within its groups of three bytes.
	encodedPrefixes = [...]string{"OmRwc1", "pkcHNf", "6ZHBzX", "OmRwdF", "pkcHRf", "6ZHB0X", "OmRwal", "pkcGpf", "6ZHBqX"}
)

// Redact replaces everything in text that looks like a secret: those of this project, also within Basic credentials, JWTs
// such as ID tokens, and keys in PEM.
func Redact(text string) (clean string, found bool) {
	if !mayHoldSecret(text) {
		return text, false
	}
	clean = text
	for _, prefix := range secretPrefixes {
		clean = redactRuns(clean, prefix, isSecret)
	}
	clean = redactRuns(clean, jwtPrefix, isJWT)
	for _, part := range encodedPrefixes {
		clean = redactEncoded(clean, part)
	}
	clean = redactBasic(clean)
	clean = redactPEM(clean)
	return clean, clean != text
}

// mayHoldSecret spares the ids, scopes and URLs of a mint's audit record fifteen searches. Every marker has a capital letter,
// except the prefixes of this project and the name of the Basic scheme.
func mayHoldSecret(text string) bool {
	for i := range len(text) {
		if text[i]-'A' <= 'Z'-'A' {
			return true
		}
	}
	return strings.Contains(text, "dp") || strings.Contains(text, "asic ")
}

// redactRuns replaces what begins with prefix and goes on in the letters of base64url, where it is a secret.
func redactRuns(text, prefix string, secret func(run string) bool) string {
	for from := 0; ; {
		at := strings.Index(text[from:], prefix)
		if at < 0 {
			return text
		}
		at += from
		end := at + runLength(text[at:], inURL)
		if secret(text[at:end]) {
			text = text[:at] + Redacted + text[end:]
			end = at + len(Redacted)
		}
		from = end
	}
}

// redactEncoded replaces the base64 around a part of it that only a secret has.
func redactEncoded(text, part string) string {
	for {
		at := strings.Index(text, part)
		if at < 0 {
			return text
		}
		end := at + runLength(text[at:], inBase64)
		for at > 0 && inBase64(text[at-1]) {
			at--
		}
		text = text[:at] + Redacted + text[end:]
	}
}

// isSecret tells a secret of this project from a name that begins like one.
func isSecret(run string) bool {
	rest := run[len(secretPrefixes[0]):]
	return len(rest) >= longName || len(rest) >= fewestSecret && strings.ToLower(rest) != rest
}

// isJWT tells a JWT from a random id that has its first letters by chance.
func isJWT(run string) bool {
	header, _, _ := strings.Cut(run, ".")
	whole := header[:len(header)/4*4]
	decoded, err := base64.RawURLEncoding.DecodeString(whole)
	return err == nil && strings.Contains(string(decoded), `":`)
}

// redactBasic replaces credentials that follow the name of their scheme.
func redactBasic(text string) string {
	const scheme = "asic " // with either b
	for from := 0; ; {
		at := strings.Index(text[from:], scheme)
		if at < 0 {
			return text
		}
		from += at + len(scheme)
		end := from + runLength(text[from:], inBase64)
		run := strings.TrimRight(text[from:end], "=")
		decoded, err := base64.RawStdEncoding.DecodeString(run[:len(run)/4*4])
		if err == nil && len(run) >= fewestSecret && strings.Contains(string(decoded), ":") {
			text = text[:from] + Redacted + text[end:]
		}
	}
}

// redactPEM replaces keys in PEM, up to their last line or the end of what quotes them.
func redactPEM(text string) string {
	for from := 0; ; {
		at := strings.Index(text[from:], pemPrefix)
		if at < 0 {
			return text
		}
		at += from
		end := len(text)
		if last := strings.Index(text[at:], pemSuffix); last >= 0 {
			last += at + len(pemSuffix)
			if dashes := strings.Index(text[last:], "-----"); dashes >= 0 {
				end = last + dashes + len("-----")
			}
		} else if quote := strings.IndexByte(text[at:], '"'); quote >= 0 {
			end = at + quote
		}
		text = text[:at] + Redacted + text[end:]
		from = at + len(Redacted)
	}
}

// runLength counts the characters of an alphabet that text begins with.
func runLength(text string, alphabet func(byte) bool) int {
	n := 0
	for n < len(text) && alphabet(text[n]) {
		n++
	}
	return n
}

// inURL is true for base64url, and for the dots between the parts of a JWT.
func inURL(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '-' || c == '_' || c == '.'
}

// inBase64 is true for the usual base64 as well, with its padding.
func inBase64(c byte) bool { return inURL(c) && c != '.' || c == '+' || c == '/' || c == '=' }
