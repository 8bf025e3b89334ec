package decide

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// maxExactInteger is the limit of RFC 7493 section 2.2. Beyond it, several integers share one double.
const maxExactInteger = 1<<53 - 1

// wholeCall is what an approver reads. Target contains the path's and the query's parameters.
type wholeCall struct {
	Target    string              `json:"target,omitempty"`
	Arguments json.RawMessage     `json:"arguments,omitempty"`
	Form      []map[string]string `json:"form,omitempty"` // in order, because names can repeat
	Body      string              `json:"body,omitempty"`
	Extra     json.RawMessage     `json:"with,omitempty"`
}

// canonicalCall returns a call in the form of RFC 8785, so that an agent may reorder members when it repeats the call.
// It fails unless the text is complete, short enough to read, and shared with no other call.
func canonicalCall(content *wire.CallContent) (string, error) {
	if content.Hidden != "" || content.OpaqueHash != "" && content.OpaqueHash != identity.HashArguments(content.Body) {
		return "", fmt.Errorf("an approver could not read %.200s; send at most %d bytes of JSON, form or text",
			cmp.Or(content.Hidden, "its content"), identity.MaxArgumentsLength)
	}
	call := wholeCall{Target: content.Target, Arguments: content.Arguments, Body: content.Body, Extra: content.Extra}
	if call.Target == "" && len(call.Arguments) == 0 {
		call.Arguments = []byte("{}")
	}
	for _, p := range content.Parameters {
		if p.Location == identity.ArgumentInForm || call.Target == "" {
			call.Form = append(call.Form, map[string]string{p.Name: p.Value})
		}
	}
	encoded, err := json.Marshal(call)
	text := jsontext.Value(encoded)
	if err := cmp.Or(err, checkNumbers(text), text.Canonicalize()); err != nil {
		return "", err
	}
	if len(text) > identity.MaxArgumentsLength {
		return "", fmt.Errorf("it has %d bytes, and an approver sees at most %d; send less in one call", len(text), identity.MaxArgumentsLength)
	}
	return string(text), nil
}

// checkNumbers refuses numbers that the canonical form would change. The tool would receive another value than the approver saw.
func checkNumbers(text []byte) error {
	for decoder := jsontext.NewDecoder(bytes.NewReader(text)); ; {
		switch token, err := decoder.ReadToken(); {
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		case token.Kind() == '0' && !isExact(token.String()):
			return fmt.Errorf("the number at %.200q is too large or too precise for a double; send it as a string", decoder.StackPointer())
		}
	}
}

func isExact(number string) bool {
	value, err := strconv.ParseFloat(number, 64)
	return err == nil && math.Abs(value) <= maxExactInteger && significantDigits(number) == significantDigits(strconv.FormatFloat(value, 'e', -1, 64))
}

func significantDigits(number string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(number), "e")
	return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
}
