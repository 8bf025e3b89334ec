package strictjson

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestErrorsPointAtTheValueAndDoNotQuoteIt(t *testing.T) {
	for text, want := range map[string]Error{
		``:                                   {Detail: "is not JSON"},
		`{"secret":}`:                        {Pointer: "/secret", Detail: "is not JSON"},
		`{"a":["secret\ud800"]}`:             {Pointer: "/a/0", Detail: "is not JSON"},
		`{"a":{"secret":1,"\u0073ecret":2}}`: {Pointer: "/a/secret", Detail: "is repeated"},
		`{"a/b":[0,[]]}`:                     {Pointer: "/a~1b/1", Detail: "nests deeper than 2 levels"},
		`{} "secret"`:                        {Detail: "is followed by more data"},
		`"secret"`:                           {Detail: "is a string; it must be an object"},
	} {
		r := Open([]byte(text), Limits{Depth: 2})
		r.RawObject()
		var got *Error
		require.ErrorAs(t, r.Close(), &got, text)
		require.Equal(t, want, Error{Pointer: got.Pointer, Detail: got.Detail}, text)
		require.NotContains(t, got.Error(), "secret")
	}
}

func TestStringsOutliveTheReaderAndItsInput(t *testing.T) {
	var got []string
	read := func(r *Reader) {
		for r.Array(); r.More(); {
			got = append(got, r.Text())
		}
		require.NoError(t, r.Close())
	}
	data := []byte(`["e","f"]`)
	read(OpenString(`["a","\\","\nb"]`, Limits{Depth: 1}))
	read(OpenString(`["c","","d"]`, Limits{Depth: 1}))
	read(Open(data, Limits{Depth: 1}))
	clear(data)
	require.Equal(t, []string{"a", `\`, "\nb", "c", "", "d", "e", "f"}, got)
}
