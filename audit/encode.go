package audit

import (
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/deputy-id/deputy/identity"
)

// A line is
//
//	{"prev":"…","seq":N,"node":"…", BODY ,"hash":"…"}
//
// and the body of a record begins with "time" and "kind". Whoever appends encodes the body; the writer, who alone
// knows where the chain stands, puts the rest around it.

// shortestSecret is below the length of any token or secret and above that of every id.
const shortestSecret = 36

// encoder appends members in their fixed order.
type encoder struct {
	b   []byte
	cut bool // something had to be left out
}

// appendBody appends the members of a record, without braces. The nine of every record are always there, so that no
// consumer has to guess what a missing one means.
func appendBody(dst []byte, r *Record, at identity.Instant) []byte {
	e := encoder{b: dst}
	e.head(at, r.Kind)
	e.text(`,"agent":`, r.Agent)
	e.text(`,"principal":`, principalOf(r))
	e.text(`,"session":`, r.Session)
	e.chain(r.Chain)
	e.text(`,"tool":`, r.Tool)
	e.bounded(`,"scope":`, r.Scope, maxScope)
	e.text(`,"decision":`, string(r.Decision))
	e.text(`,"outcome":`, string(outcomeOf(r)))

	e.optional(`,"reason":`, r.Reason)
	e.list(`,"policies":`, r.Policies)
	e.list(`,"monitored":`, r.Monitored)
	e.optional(`,"delegation":`, r.Delegation)
	e.optional(`,"approval":`, r.Approval)
	e.optional(`,"action":`, r.Action)
	e.optional(`,"agent_type":`, string(r.AgentType))
	e.optional(`,"credential":`, r.Credential)
	e.optional(`,"person":`, r.Person)
	e.optional(`,"application":`, r.Application)
	e.list(`,"audience":`, r.Audience)
	e.optional(`,"target":`, r.Target)
	e.optional(`,"required_scope":`, r.RequiredScope)
	e.optional(`,"arguments_hash":`, r.ArgumentsHash)
	if r.SourceIP.IsValid() {
		e.b = append(e.b, `,"source_ip":"`...)
		e.b = r.SourceIP.Unmap().WithZone("").AppendTo(e.b)
		e.b = append(e.b, '"')
	}
	e.optional(`,"request_id":`, r.RequestID)
	e.optional(`,"trace_id":`, r.TraceID)
	e.optional(`,"span_id":`, r.SpanID)
	if !r.Expires.IsZero() {
		e.b = append(e.b, `,"expires":`...)
		e.instant(r.Expires)
	}
	if r.Index != 0 {
		e.number(`,"index":`, r.Index)
	}
	e.list(`,"handles":`, r.Handles)
	if r.Detail != "" {
		e.bounded(`,"detail":`, r.Detail, maxDetail)
	}
	if e.cut {
		e.b = append(e.b, `,"cut":true`...)
	}
	return e.b
}

func principalOf(r *Record) string {
	if r.Principal == "" && r.Agent != "" {
		return Autonomous
	}
	return r.Principal
}

func outcomeOf(r *Record) Outcome {
	switch {
	case r.Outcome != "":
		return r.Outcome
	case r.Decision == Allowed:
		return Success
	}
	return Failure
}

// head begins a body.
func (e *encoder) head(at identity.Instant, kind Kind) {
	e.b = append(e.b, `"time":`...)
	e.instant(at)
	e.b = append(e.b, `,"kind":"`...)
	e.b = append(e.b, kind...)
	e.b = append(e.b, '"')
}

func (e *encoder) instant(at identity.Instant) {
	e.b = append(e.b, '"')
	e.b = appendInstant(e.b, at)
	e.b = append(e.b, '"')
}

func (e *encoder) number(member string, n uint64) {
	e.b = append(e.b, member...)
	e.b = strconv.AppendUint(e.b, n, 10)
}

func (e *encoder) text(member, s string) { e.bounded(member, s, maxText) }

func (e *encoder) optional(member, s string) {
	if s != "" {
		e.bounded(member, s, maxText)
	}
}

func (e *encoder) list(member string, list []string) {
	if len(list) == 0 {
		return
	}
	if len(list) > maxEntries {
		list, e.cut = list[:maxEntries], true
	}
	e.b = append(e.b, member...)
	for i, s := range list {
		if i == 0 {
			e.bounded(`[`, s, maxText)
		} else {
			e.bounded(`,`, s, maxText)
		}
	}
	e.b = append(e.b, ']')
}

func (e *encoder) chain(links []Link) {
	if len(links) > maxLinks {
		links, e.cut = links[:maxLinks], true
	}
	e.b = append(e.b, `,"chain":[`...)
	for i := range links {
		if i > 0 {
			e.b = append(e.b, ',')
		}
		member := `{`
		for _, part := range [...]struct{ name, value string }{
			{`"user":`, links[i].User}, {`"agent":`, links[i].Agent}, {`"delegation":`, links[i].Delegation},
		} {
			if part.value == "" {
				continue
			}
			e.b = append(e.b, member...)
			e.bounded(part.name, part.value, maxText)
			member = `,`
		}
		if member == `{` {
			e.b = append(e.b, '{')
		}
		e.b = append(e.b, '}')
	}
	e.b = append(e.b, ']')
}

// bounded appends a member, or what else stands before a value, and s as a JSON string of at most so many bytes
// before escaping.
func (e *encoder) bounded(member, s string, most int) {
	e.b = append(e.b, member...)
	if len(s) > most {
		s, e.cut = cutText(s, most), true
	}
	// Handlers never put a secret into a record, but it also has what anonymous callers send, and a log that can't be changed must
	// not keep a secret that was pasted into the wrong field.
	if len(s) >= shortestSecret {
		if clean, found := identity.Redact(s); found {
			s, e.cut = clean, true
		}
	}
	e.b = appendQuoted(e.b, s)
}

// cutText keeps whole characters and marks the cut.
func cutText(s string, most int) string {
	const mark = "…"
	end := most - len(mark)
	for end > 0 && !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end] + mark
}

// appendQuoted appends s as a JSON string. It has one spelling only, on which searching in lines relies: quotation mark,
// backslash, controls and DEL are escaped, nothing else is, and what isn't UTF-8 becomes U+FFFD.
func appendQuoted(dst []byte, s string) []byte {
	dst = append(dst, '"')
	plain := 0 // s[plain:i] is yet to be copied as it is
	for i := 0; i < len(s); {
		if i+8 <= len(s) && allPlain(s[i:i+8]) {
			i += 8
			continue
		}
		c := s[i]
		if c >= ' ' && c < 0x7f && c != '"' && c != '\\' {
			i++
			continue
		}
		if c >= utf8.RuneSelf {
			r, width := utf8.DecodeRuneInString(s[i:])
			if r == utf8.RuneError && width == 1 {
				dst = append(append(dst, s[plain:i]...), "\uFFFD"...)
				plain = i + 1
			}
			i += width
			continue
		}
		dst = append(dst, s[plain:i]...)
		if c == '"' || c == '\\' {
			dst = append(dst, '\\', c)
		} else {
			dst = append(dst, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&15])
		}
		i++
		plain = i
	}
	return append(append(dst, s[plain:]...), '"')
}

// allPlain reports whether none of eight bytes is escaped or begins a character of several bytes. It looks at all of
// them at once; where it is false, one may be plain all the same.
func allPlain(s string) bool {
	const (
		ones  = 0x0101010101010101
		highs = 0x8080808080808080
	)
	_ = s[7]
	w := uint64(s[0]) | uint64(s[1])<<8 | uint64(s[2])<<16 | uint64(s[3])<<24 |
		uint64(s[4])<<32 | uint64(s[5])<<40 | uint64(s[6])<<48 | uint64(s[7])<<56
	quote, backslash := w^ones*'"', w^ones*'\\'
	odd := w | // 0x80 and above
		(w - ones*' ') | // below a space
		(w + ones) | // DEL
		(quote - ones) | (backslash - ones) // zero after the xor
	return odd&highs == 0
}

// appendInstant appends RFC 3339 with milliseconds in UTC, for the years 1970 to 9999. A time out of that is one of its
// ends: no record is lost over a clock that is wrong.
func appendInstant(dst []byte, at identity.Instant) []byte {
	const last = 253402300799999 // 9999-12-31T23:59:59.999Z
	ms := uint64(min(max(at, 0), last))
	seconds, ms := ms/1000, ms%1000
	y, m, d := time.Unix(int64(seconds), 0).UTC().Date()
	year, month, day := uint64(y), uint64(m), uint64(d)
	seconds %= 86400
	dst = append(append(dst, pair(year/100)...), pair(year%100)...)
	dst = append(append(dst, '-'), pair(month)...)
	dst = append(append(dst, '-'), pair(day)...)
	dst = append(append(dst, 'T'), pair(seconds/3600)...)
	dst = append(append(dst, ':'), pair(seconds/60%60)...)
	dst = append(append(dst, ':'), pair(seconds%60)...)
	dst = append(dst, '.', byte('0'+ms/100))
	return append(append(dst, pair(ms%100)...), 'Z')
}

// pair spells a number below 100 with two digits.
func pair(n uint64) string {
	const digits = "00010203040506070809101112131415161718192021222324252627282930313233343536373839404142434445464748495051525354555657585960616263646566676869707172737475767778798081828384858687888990919293949596979899"
	return digits[2*n : 2*n+2]
}

// parseInstant takes the one spelling that appendInstant writes.
func parseInstant(text []byte) (identity.Instant, bool) {
	const shape = "0000-00-00T00:00:00.000Z"
	var t time.Time
	// The length and these two bytes exclude the other spellings that package time accepts.
	if len(text) != len(shape) || text[19] != '.' || text[23] != 'Z' || t.UnmarshalText(text) != nil || t.Unix() < 0 {
		return 0, false
	}
	return identity.Instant(t.UnixMilli()), true
}
