package decide

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
)

func TestCanonicalCallKeepsEveryValue(t *testing.T) {
	canonical := func(value string) (string, error) {
		return canonicalCall(&wire.CallContent{Arguments: []byte(`{"n":` + value + `}`)})
	}
	for sent, shown := range map[string]string{
		`{ "b": "\u0041<", "a": [] }`: `{"a":[],"b":"A<"}`, `19.90`: `19.9`, `1E3`: `1000`, `0.0`: `0`, `-9007199254740991`: `-9007199254740991`,
	} {
		text, err := canonical(sent)
		require.NoError(t, err)
		require.Equal(t, `{"arguments":{"n":`+shown+`}}`, text)
	}
	for _, inexact := range []string{`1234567890123456789`, `9007199254740992`, `0.10000000000000000001`, `1e999`, `1e-999999999`} {
		_, err := canonical("[" + inexact + "]")
		require.ErrorContains(t, err, `the number at "/arguments/n/0"`)
	}
	for _, unreadable := range []string{`"\ud800"`, `{"a":1,"a":2}`, `"` + strings.Repeat("x", 4096) + `"`} {
		_, err := canonical(unreadable)
		require.Error(t, err)
	}
}
