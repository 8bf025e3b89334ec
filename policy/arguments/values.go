package arguments

import (
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/strictjson"
)

const (
	// maxLong is the largest integer that every JSON parser reads exactly (RFC 7493 section 2.2).
	maxLong = 1<<53 - 1
	// maxSet bounds a set, because comparing two sets takes quadratic time.
	maxSet = 1024
)

var expected = map[identity.ArgumentType]string{
	"":                       "a JSON object",
	identity.ArgumentString:  "a string",
	identity.ArgumentBool:    "true or false",
	identity.ArgumentLong:    "a whole number without a point or an exponent, smaller than 2^53 in magnitude",
	identity.ArgumentDecimal: "a number without an exponent, with at most 11 digits before the point and 4 after it",
	identity.ArgumentSet:     "an array of at most 1024 strings, or one parameter without a comma",
}

// decimalForm allows 15 digits, which a float64 keeps apart.
var decimalForm = regexp.MustCompile(`^(-?(?:0|[1-9]\d{0,10}))(?:\.(\d{1,4})0{0,32})?$`)

func parseJSON(kind identity.ArgumentType, r *strictjson.Reader) (value any, ok bool) {
	switch next := r.Peek(); {
	case kind == identity.ArgumentString && next == '"':
		return r.Text(), true
	case kind == identity.ArgumentBool && (next == 't' || next == 'f'):
		return r.Bool(), true
	case (kind == identity.ArgumentLong || kind == identity.ArgumentDecimal) && next == '0':
		return parseText(kind, string(r.Number()))
	case kind == identity.ArgumentSet && next == '[':
		set := []string{}
		for r.Array(); r.More(); {
			if r.Peek() != '"' || len(set) == maxSet {
				return nil, false
			}
			set = append(set, r.Text())
		}
		return set, true
	}
	return nil, false
}

func parseText(kind identity.ArgumentType, text string) (value any, ok bool) {
	if strings.ContainsRune(text, utf8.RuneError) {
		return nil, false // invalid UTF-8 was replaced on its way here, so the tool would get other bytes
	}
	switch kind {
	case identity.ArgumentString:
		return text, true
	case identity.ArgumentBool:
		return text == "true", text == "true" || text == "false"
	case identity.ArgumentLong:
		n, err := strconv.ParseInt(text, 10, 64)
		return n, err == nil && -maxLong <= n && n <= maxLong && strconv.FormatInt(n, 10) == text
	case identity.ArgumentDecimal:
		if parts := decimalForm.FindStringSubmatch(text); parts != nil {
			n, err := strconv.ParseInt(parts[1]+(parts[2] + "0000")[:4], 10, 64)
			return n, err == nil
		}
	case identity.ArgumentSet:
		return []string{text}, !strings.Contains(text, ",") // some servers split at commas
	}
	return nil, false
}
