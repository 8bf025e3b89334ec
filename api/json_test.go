package api

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
)

// FuzzJSON checks that encoding/json accepts every body that the decoders accept, and reads the same values.
func FuzzJSON(f *testing.F) {
	for _, seed := range []string{
		`{"a":[1,-2.5e+3,true,false,null,"x\u00e9\n\ud83d\ude00"],"b":{}}`, `""`, `0`, `-`, `01`, `1.`, `1e`, `[1,]`, `{"a":1,}`,
		`{"a":1,"a":2}`, `"\ud800"`, "\"\xff\"", ` [ ] `, `nul`, `"\q"`, `{"a"}`, strings.Repeat("[", 40), articleAgent, articleSession,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		_, err := decodeObject(data)
		if err == nil {
			require.True(t, json.Valid(data) && utf8.Valid(data))
		}
		var got, want wire.AgentRequest
		if decode(data, &got) == nil {
			require.NoError(t, err)
			require.NoError(t, json.Unmarshal(data, &want))
			require.Equal(t, want, got)
		}
		if session, refusal := ReadSessionRequest(data); refusal == nil {
			require.NoError(t, err)
			var want wire.SessionRequest
			require.NoError(t, json.Unmarshal(data, &want))
			require.Equal(t, []any{want.AgentID, want.TriggerReason, want.MaxDuration}, []any{session.Agent, session.Reason, session.Seconds})
		}
	})
}

func TestMergePatchFollowsTheRFC(t *testing.T) {
	t.Parallel()
	// The examples of RFC 7396 appendix A.
	for _, example := range [][3]string{
		{`{"a":"b"}`, `{"a":"c"}`, `{"a":"c"}`},
		{`{"a":"b"}`, `{"b":"c"}`, `{"a":"b","b":"c"}`},
		{`{"a":"b"}`, `{"a":null}`, `{}`},
		{`{"a":"b","b":"c"}`, `{"a":null}`, `{"b":"c"}`},
		{`{"a":["b"]}`, `{"a":"c"}`, `{"a":"c"}`},
		{`{"a":"c"}`, `{"a":["b"]}`, `{"a":["b"]}`},
		{`{"a":{"b":"c"}}`, `{"a":{"b":"d","c":null}}`, `{"a":{"b":"d"}}`},
		{`{"a":[{"b":"c"}]}`, `{"a":[1]}`, `{"a":[1]}`},
		{`["a","b"]`, `["c","d"]`, `["c","d"]`},
		{`{"a":"b"}`, `["c"]`, `["c"]`},
		{`{"a":"foo"}`, `null`, `null`},
		{`{"a":"foo"}`, `"bar"`, `"bar"`},
		{`{"e":null}`, `{"a":1}`, `{"e":null,"a":1}`},
		{`[1,2]`, `{"a":"b","c":null}`, `{"a":"b"}`},
		{`{}`, `{"a":{"bb":{"ccc":null}}}`, `{"a":{"bb":{}}}`},
	} {
		var target, patch any
		require.NoError(t, json.Unmarshal([]byte(example[0]), &target))
		require.NoError(t, json.Unmarshal([]byte(example[1]), &patch))
		got, err := json.Marshal(merge(target, patch))
		require.NoError(t, err)
		require.JSONEq(t, example[2], string(got), "%s patched with %s", example[0], example[1])
	}
}

func TestStringsAreWrittenAsJSON(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"", "plain", `a"b\c`, "tab\tand\x00", "snowman ☃", `"`, `\`} {
		var back string
		require.NoError(t, json.Unmarshal(AppendJSONString(nil, text), &back))
		require.Equal(t, text, back)
	}
}

func TestEscapesAreRead(t *testing.T) {
	t.Parallel()
	var text string
	err := decode([]byte(`"\"\\\/\b\f\n\r\t\u00e9\ud83d\ude00"`), &text)
	require.NoError(t, err)
	require.Equal(t, "\"\\/\b\f\n\r\té😀", text)
}

func TestReadSessionRequestKnowsEveryOptionalField(t *testing.T) {
	for _, f := range fieldsOf(reflect.TypeFor[wire.SessionRequest]()).list {
		if f.optional {
			_, err := ReadSessionRequest([]byte(`{"agent_id":"a","` + f.name + `":null}`))
			require.NoError(t, err, f.name)
		}
	}
}

func BenchmarkDecodeDelegation(b *testing.B) {
	body := []byte(`{"principal_id":"user@example.com","agent_id":"inbox-assistant","scopes":["mail:read","mail:send"],"duration_seconds":3600,"reason":"triage"}`)
	for b.Loop() {
		if err := decode(body, new(wire.DelegationRequest)); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkDecodeSession(b *testing.B) {
	body := []byte(articleSession)
	for b.Loop() {
		if _, err := ReadSessionRequest(body); err != nil {
			b.Fatal(err)
		}
	}
}
