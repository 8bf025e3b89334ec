package identity

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Instants, the ids that are generated from them, and the handles that are made of ids.

// Instant is a point in time in milliseconds since the Unix epoch, UTC. The zero Instant means "not set".
//
// It is an integer rather than a time.Time because it is stored by the million and because a replicated
// state machine must not depend on a location or a monotonic reading.
type Instant int64

// instantLayout is RFC 3339 in UTC with exactly three fractional digits.
const instantLayout = "2006-01-02T15:04:05.000Z07:00"

// InstantOf truncates t to milliseconds.
func InstantOf(t time.Time) Instant { return Instant(t.UnixMilli()) }

// Time returns the instant in UTC.
func (i Instant) Time() time.Time { return time.UnixMilli(int64(i)).UTC() }

// Unix returns whole seconds since the epoch, rounded down.
func (i Instant) Unix() int64 { return int64(i) / 1000 }

// Add returns the instant d later.
func (i Instant) Add(d time.Duration) Instant { return i + Instant(d.Milliseconds()) }

// Sub returns the time from j to i.
func (i Instant) Sub(j Instant) time.Duration { return time.Duration(i-j) * time.Millisecond }

// IsZero reports whether the instant was never set.
func (i Instant) IsZero() bool { return i == 0 }

func (i Instant) String() string {
	if i == 0 {
		return ""
	}
	return i.Time().Format(instantLayout)
}

// MarshalText writes RFC 3339 with milliseconds, and nothing at all for the zero Instant.
func (i Instant) MarshalText() ([]byte, error) { return []byte(i.String()), nil }

// UnmarshalText reads any RFC 3339 time; the empty text is the zero Instant.
func (i *Instant) UnmarshalText(text []byte) error {
	if len(text) == 0 {
		*i = 0
		return nil
	}
	t, err := time.Parse(time.RFC3339, string(text))
	if err != nil {
		return fmt.Errorf("%q is not an RFC 3339 time such as 2026-04-17T08:00:00.000Z", text)
	}
	*i = InstantOf(t)
	return nil
}

// Prefixes of generated ids. An id is its prefix and a UUIDv7 (RFC 9562 section 5.7) in lower-case Crockford
// base32, so that ids sort by the time of their making and can be read aloud. Agents, applications and
// policies have no generated id: theirs is the name that operators type.
const (
	PrefixSession    = "ses_"
	PrefixDelegation = "dlg_"
	PrefixCredential = "crd_"
	PrefixAPIToken   = "tok_"
	PrefixJoinToken  = "jtk_"
	PrefixRequest    = "req_"
	PrefixIssuer     = "iss_"
	PrefixApproval   = "apr_"
)

const (
	crockford   = "0123456789abcdefghjkmnpqrstvwxyz"
	idBodyChars = 26 // 128 bits in groups of five
)

// NewID makes an id from a time and ten random bytes.
func NewID(prefix string, now Instant, entropy [10]byte) string {
	b := make([]byte, 0, len(prefix)+idBodyChars)
	return string(AppendID(append(b, prefix...), now, entropy))
}

// AppendID appends the 26 characters of an id, without a prefix, to dst.
func AppendID(dst []byte, now Instant, entropy [10]byte) []byte {
	hi := uint64(now)<<16 | 0x7000 | uint64(binary.BigEndian.Uint16(entropy[0:2])&0x0fff)
	lo := binary.BigEndian.Uint64(entropy[2:10])&(1<<62-1) | 1<<63
	return appendBase32(dst, hi, lo)
}

func appendBase32(dst []byte, hi, lo uint64) []byte {
	// 128 bits are 26 digits of five bits; the first digit holds the top three bits only.
	dst = append(dst, crockford[hi>>61])
	for shift := 56; shift >= 1; shift -= 5 {
		dst = append(dst, crockford[hi>>uint(shift)&31])
	}
	dst = append(dst, crockford[(hi&1)<<4|lo>>60])
	for shift := 55; shift >= 0; shift -= 5 {
		dst = append(dst, crockford[lo>>uint(shift)&31])
	}
	return dst
}

// ParseID returns the 128 bits of an id and refuses any spelling that NewID could not have written.
func ParseID(prefix, id string) (uuid [16]byte, err error) {
	if len(id) != len(prefix)+idBodyChars || id[:len(prefix)] != prefix {
		return uuid, fmt.Errorf("%.64q is not an id of the form %s followed by %d characters", id, prefix, idBodyChars)
	}
	var hi, lo uint64
	for i := len(prefix); i < len(id); i++ {
		digit := crockfordValue[id[i]]
		if digit < 0 || (i == len(prefix) && digit > 7) {
			return uuid, fmt.Errorf("%q holds %q, which no id has at that place", id, id[i])
		}
		hi = hi<<5 | lo>>59
		lo = lo<<5 | uint64(digit)
	}
	binary.BigEndian.PutUint64(uuid[0:8], hi)
	binary.BigEndian.PutUint64(uuid[8:16], lo)
	return uuid, nil
}

// FormatID spells the 128 bits that ParseID read.
func FormatID(prefix string, uuid [16]byte) string {
	return string(AppendFormattedID(make([]byte, 0, len(prefix)+idBodyChars), prefix, uuid))
}

// AppendFormattedID appends what FormatID returns to dst.
func AppendFormattedID(dst []byte, prefix string, uuid [16]byte) []byte {
	return appendBase32(append(dst, prefix...), binary.BigEndian.Uint64(uuid[0:8]), binary.BigEndian.Uint64(uuid[8:16]))
}

var crockfordValue = func() (table [256]int8) {
	for i := range table {
		table[i] = -1
	}
	for i := 0; i < len(crockford); i++ {
		table[crockford[i]] = int8(i)
	}
	return table
}()

// Handle is an opaque reason to kill a token. A token lists every handle that it rests on; it is dead if
// and only if one of them is in the revocation set. Handles are never reused: ids are unique, and a
// generation comes from one counter that never goes back.
type Handle string

// MaxHandleLength bounds a handle; the longest is a principal's id with its generation.
const MaxHandleLength = len("usr_") + MaxPrincipalLength + len("#") + 20

// AgentHandle names one generation of an agent.
func AgentHandle(name string, generation uint64) Handle {
	return generationHandle("agt_", name, generation)
}

// PrincipalHandle names one generation of a principal.
func PrincipalHandle(id string, generation uint64) Handle {
	return generationHandle("usr_", id, generation)
}

// generationHandle allocates the handle and nothing else, as every mint spells one or two.
func generationHandle(prefix, name string, generation uint64) Handle {
	var digits [20]byte
	return Handle(prefix + name + "#" + string(strconv.AppendUint(digits[:0], generation, 10)))
}

// SessionHandle names one session; its id is the handle.
func SessionHandle(id string) Handle { return Handle(id) }

// DelegationHandle names one delegation; its id is the handle.
func DelegationHandle(id string) Handle { return Handle(id) }

// CredentialHandle names what a caller proved itself with: one credential (crd_…) or one API token (tok_…). Its
// id is the handle.
func CredentialHandle(id string) Handle { return Handle(id) }

// KeyHandle names a signing key. It is implied by a token's `kid` and not written into it.
func KeyHandle(kid string) Handle { return Handle(keyPrefix + kid) }

const keyPrefix = "key_"

// LenderHandle stands for all delegations that an API token has made. Each session that rests on one of them lists it, so
// that revoking it ends them all, however many there are. It has the prefix of signing keys, since services that check
// tokens by an earlier release refuse a token with a prefix that they do not know; and like theirs its revocation is kept
// for ever. No key has such an id.
func LenderHandle(apiToken string) Handle { return Handle(keyPrefix + apiToken) }

// Lender returns the API token of a LenderHandle, and "" for any other handle.
func (h Handle) Lender() string {
	id, ok := strings.CutPrefix(string(h), keyPrefix)
	if !ok || !strings.HasPrefix(id, PrefixAPIToken) {
		return ""
	}
	return id
}

// AgentAndLenderHandles are AgentHandle and LenderHandle, the latter "" where no API token has lent. They share one
// allocation, as every mint on behalf of a user spells both.
func AgentAndLenderHandles(name string, generation uint64, lender string) (agent, lent Handle) {
	if !strings.HasPrefix(lender, PrefixAPIToken) {
		return AgentHandle(name, generation), ""
	}
	var digits [20]byte
	both := keyPrefix + lender + "agt_" + name + "#" + string(strconv.AppendUint(digits[:0], generation, 10))
	end := len(keyPrefix) + len(lender)
	return Handle(both[end:]), Handle(both[:end])
}

// ConsentHandle names the consent of a principal to an agent. No token carries it: it has a withdrawal replayed after a
// restore, as any other stop.
func ConsentHandle(agent, principal string) Handle {
	return Handle(consentPrefix + agent + "/" + PersonKey(principal))
}

const consentPrefix = "cns_"

// BlockSuffix follows the agent's name in the withdrawal that represents an operator's block. No name contains it.
// Backups, exports and replays thus keep a block like any withdrawal, and a new consent cannot lift it.
const BlockSuffix = "!"

// maxConsentHandle bounds the handles of consent, which no revocation set has to hold.
const maxConsentHandle = len(consentPrefix) + MaxNameLength + len(BlockSuffix+"/") + MaxPrincipalLength

// Consent takes apart what ConsentHandle made. The agent is empty where the principal withdrew consent to every agent.
func (h Handle) Consent() (agent, principal string, ok bool) {
	rest, ok := strings.CutPrefix(string(h), consentPrefix)
	if !ok {
		return "", "", false
	}
	return strings.Cut(rest, "/")
}

// prefixHidden begins the handles that Hidden returns.
const prefixHidden = "sha256_"

// Hidden returns the handle without the name of an agent or a principal, for those who only compare handles: sha256_ and the
// SHA-256 of the handle in base64url. Handles that are ids hold no name and stay as they are, as do hidden ones. An attacker who
// guesses a name and its generation can still find out whether the hash is theirs.
func (h Handle) Hidden() Handle {
	if !h.named() {
		return h
	}
	return Handle(h.AppendHidden(nil))
}

// AppendHidden appends what Hidden returns.
func (h Handle) AppendHidden(dst []byte) []byte {
	if !h.named() {
		return append(dst, h...)
	}
	var text [MaxHandleLength]byte
	sum := sha256.Sum256(append(text[:0], h...))
	return base64.RawURLEncoding.AppendEncode(append(dst, prefixHidden...), sum[:])
}

func (h Handle) named() bool {
	return strings.HasPrefix(string(h), "agt_") || strings.HasPrefix(string(h), "usr_") || strings.HasPrefix(string(h), consentPrefix)
}

// ParseHandle holds text from outside to the shape of a handle: a known prefix, visible ASCII, bounded.
func ParseHandle(text string) (Handle, error) {
	most := MaxHandleLength
	if strings.HasPrefix(text, consentPrefix) {
		most = maxConsentHandle
	}
	if len(text) > most {
		return "", fmt.Errorf("handle has %d characters; at most %d are allowed", len(text), most)
	}
	for i := 0; i < len(text); i++ {
		if !claimSafe(text[i]) {
			return "", fmt.Errorf("handle %q holds %q, which no handle has", text, text[i])
		}
	}
	prefix, rest, ok := strings.Cut(text, "_")
	if !ok || rest == "" {
		return "", fmt.Errorf("handle %q has no prefix such as %s", text, PrefixSession)
	}
	switch prefix + "_" {
	case PrefixSession, PrefixDelegation, PrefixCredential, PrefixAPIToken:
		if _, err := ParseID(prefix+"_", text); err != nil {
			return "", err
		}
	case "agt_", "usr_":
		i := strings.LastIndexByte(rest, '#')
		if i <= 0 {
			return "", fmt.Errorf("handle %q lacks its generation, as in %s#7", text, text)
		}
		if g, err := strconv.ParseUint(rest[i+1:], 10, 64); err != nil || strconv.FormatUint(g, 10) != rest[i+1:] {
			return "", fmt.Errorf("handle %q has no whole number as its generation", text)
		}
	case keyPrefix:
	case consentPrefix:
		agent, principal, _ := Handle(text).Consent()
		if err := ValidPrincipal(principal); err != nil {
			return "", fmt.Errorf("handle %q names no principal, as in cns_AGENT/PRINCIPAL", text)
		}
		if agent != "" && ValidName(strings.TrimSuffix(agent, BlockSuffix)) != nil {
			return "", fmt.Errorf("handle %q names no agent, as in cns_AGENT/PRINCIPAL", text)
		}
	default:
		return "", fmt.Errorf("handle %q has an unknown prefix", text)
	}
	return Handle(text), nil
}

// claimSafe reports whether c may stand in a claim without JSON escapes: visible ASCII except for '"' and '\'.
// Everything that the mint path copies into a token is held to it when it enters the system.
func claimSafe(c byte) bool { return c > ' ' && c <= '~' && c != '"' && c != '\\' }
