// Package devicecode issues and checks the codes of RFC 8628 without storing them. An anonymous request thus costs no state,
// and any node can check another node's codes.
//
// A user code has twelve symbols of five bits: nine random ones, the minute of issue, and a checksum of two. The device code adds
// a MAC under a key of the cluster, so it cannot be computed from the user code.
package devicecode

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// Lifetime is the longest life of a code. It counts from the start of the minute of issue.
const Lifetime = 11 * time.Minute

const (
	alphabet      = "0123456789ABCDEFGHJKMNPQRSTVWXYZ" // Crockford's base 32
	randomSymbols = 9
	symbols       = randomSymbols + 3
	modulus       = 1021   // a prime, so the checksum detects any one wrong random symbol, and any swap of two
	prefix        = "dps_" // logs and errors redact it like a client secret
)

// Errors of the parsers.
var (
	ErrInvalid = errors.New("the code is not valid")
	ErrExpired = errors.New("the code has expired")
)

// Keys are the secrets that all nodes share. The first one issues codes, and all of them check codes.
type Keys [][]byte

// Code is one pair of codes.
type Code struct {
	User    string // such as 7KQM-2XHD-9TRB
	Device  string // a secret
	Expires time.Time
}

// Issue returns a new pair. There must be a key.
func (k Keys) Issue(random [randomSymbols]byte, now time.Time) Code {
	return build(k[0], random[:], now.Unix()/60)
}

// ParseUser checks a typed user code. The result has no device code. After half an hour, an expired code becomes an invalid one.
func (k Keys) ParseUser(typed string, now time.Time) (Code, error) {
	values := decode(typed)
	if len(values) != symbols {
		return Code{}, ErrInvalid
	}
	latest := now.Unix()/60 + 1 // the issuing node's clock may be ahead
	minute := latest - (latest-int64(values[randomSymbols]))%32
	for _, key := range k {
		if c := build(key, values[:randomSymbols], minute); c.User == encode(values) {
			if !now.Before(c.Expires) {
				return Code{}, ErrExpired
			}
			return Code{User: c.User, Expires: c.Expires}, nil
		}
	}
	return Code{}, ErrInvalid
}

// ParseDevice checks a device code, but not its expiry.
func (k Keys) ParseDevice(device string) (Code, error) {
	user, rest, _ := strings.Cut(strings.TrimPrefix(device, prefix), ".")
	issued, _, _ := strings.Cut(rest, ".")
	values := decode(user)
	minute, err := strconv.ParseUint(issued, 10, 32)
	if err != nil || len(values) != symbols {
		return Code{}, ErrInvalid
	}
	for _, key := range k {
		if c := build(key, values[:randomSymbols], int64(minute)); hmac.Equal([]byte(c.Device), []byte(device)) {
			return c, nil
		}
	}
	return Code{}, ErrInvalid
}

func build(key, random []byte, minute int64) Code {
	issued := strconv.FormatInt(minute, 10)
	// The keyed start value makes the codes of other clusters and other minutes fail the checksum.
	sum := binary.BigEndian.Uint32(mac(key, "deputy user code "+issued)) % modulus
	values := make([]byte, 0, symbols)
	for _, b := range random {
		values = append(values, b%32)
		sum = (sum*32 + uint32(b%32)) % modulus
	}
	user := encode(append(values, byte(minute%32), byte(sum/32), byte(sum%32)))
	signed := prefix + user + "." + issued + "."
	return Code{
		User: user, Device: signed + base64.RawURLEncoding.EncodeToString(mac(key, "deputy device code "+signed)),
		Expires: time.Unix(minute*60, 0).Add(Lifetime),
	}
}

func mac(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

func encode(values []byte) string {
	var text []byte
	for i, v := range values {
		if i > 0 && i%4 == 0 {
			text = append(text, '-')
		}
		text = append(text, alphabet[v])
	}
	return string(text)
}

// decode ignores case and separators, and accepts letters that look like digits (RFC 8628 section 6.1). It returns nil for other text.
func decode(text string) (values []byte) {
	for _, r := range text {
		switch r = unicode.ToUpper(r); {
		case unicode.IsSpace(r) || unicode.Is(unicode.Dash, r):
			continue
		case r == 'O':
			r = '0'
		case r == 'I' || r == 'L':
			r = '1'
		}
		v := strings.IndexRune(alphabet, r)
		if v < 0 || len(values) == symbols {
			return nil
		}
		values = append(values, byte(v))
	}
	return values
}
