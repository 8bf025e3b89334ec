package mcp

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/identity"
)

func offline(t testing.TB) (*Enforcer, *guard.Caller) {
	rules := map[string]string{"a*": "read", "b*": "write"}
	e, err := NewEnforcer(&guard.Route{}, Rules{rules, rules, rules})
	require.NoError(t, err)
	e.key, e.parameters = []byte("key"), &paramHeaders{}
	scopes, err := identity.ParseScopes("read")
	require.NoError(t, err)
	return e, &guard.Caller{Claims: &client.Claims{ClientID: "agent", Subject: "user@example.com", Scopes: scopes}}
}

var filtered = [][2]string{
	{`{"result":{"tools":[{"name":"a2"},{"name":"b"}, {"name":"a1"},{"name":"c"},7]}}`, `{"result":{"tools":[{"name":"a2"},{"name":"a1"}]}}`},
	{`{"result":{"prompts":[{"name":"b"}],"nextCursor":"x"}}`, `{"result":{"prompts":[],"nextCursor":"x"}}`},
	{`{"result":{"resources":[{"name":"a","uri":"b"},{"uri":"a"}]}}`, `{"result":{"resources":[{"uri":"a"}]}}`},
	{`{"result":{"resourceTemplates":[{"uriTemplate":"b{x}"},{"uriTemplate":"{x}"}]}}`, `{"result":{"resourceTemplates":[{"uriTemplate":"{x}"}]}}`},
	{`{"result":{"tools":[],"ttlMs":3600000,"cacheScope":"public"}}`, `{"result":{"tools":[],"ttlMs":60000,"cacheScope":"private"}}`},
	{`{"result":{"resultType":"complete","tools":[]}}`, `{"result":{"cacheScope":"private","ttlMs":0,"resultType":"complete","tools":[]}}`},
	{`{"result":{"tasks":[{"taskId":"of another agent"}]}}`, `{"result":{"tasks":[]}}`},
	{`{"result":{"content":["\ud83d",NaN,{"tools":[1]}]}}`, `{"result":{"content":["\ud83d",NaN,{"tools":[1]}]}}`},
	{`{"method":"notifications/resources/updated","params":{"uri":"b"}}`, ``},
}

func TestFilterChangesOnlyWhatTheScopesHide(t *testing.T) {
	e, caller := offline(t)
	for _, pair := range filtered {
		reply, ok := ReadReply([]byte(pair[0]))
		require.True(t, ok, pair[0])
		require.Equal(t, pair[1], string(e.Filter(caller, &reply)))
	}
}

func FuzzFilter(f *testing.F) {
	for _, pair := range filtered {
		f.Add([]byte(pair[0]))
	}
	f.Add([]byte(`{"result":{"task":{"taskId":"t"},"taskId":"t","_meta":{"` + metaTask + `":{"taskId":"t"}}}}`))
	e, caller := offline(f)
	f.Fuzz(func(t *testing.T, data []byte) {
		reply, ok := ReadReply(data)
		if out := e.Filter(caller, &reply); json.Valid(data) {
			require.Equal(t, valueOf(data).kind() == '{', ok)
			require.True(t, out == nil || json.Valid(out))
		}
	})
}

func TestSealsAreBoundToUserAndPurpose(t *testing.T) {
	e, caller := offline(t)
	sealed := e.seal(caller, sealSession, "a.b")
	id, ok := e.unseal(caller, sealSession, sealed)
	require.True(t, ok)
	require.Equal(t, "a.b", id)
	_, ok = e.unseal(caller, sealTask, sealed)
	require.False(t, ok)
	caller.Claims.Subject = "other@example.com"
	_, ok = e.unseal(caller, sealSession, sealed)
	require.False(t, ok)
}

func TestEventsAreSplitAtAnyLineEndAndReadSize(t *testing.T) {
	long := strings.Repeat("x", 3*firstBytes)
	for _, end := range []string{"\n", "\r\n", "\r"} {
		text := strings.ReplaceAll("\ufeffdata:1\nid: 7\ndata: 2\n\n\n: ping\n\ndata: "+long+"\n\n:\ndata: cut", "\n", end)
		for _, source := range []io.Reader{strings.NewReader(text), iotest.OneByteReader(strings.NewReader(text))} {
			r := eventReader{buffer: &buffer{source: source, limit: freeBytes}}
			for _, want := range []string{"7|1 2", "|", "|" + long, "|"} {
				e, err := r.next()
				require.NoError(t, err)
				require.Equal(t, want, string(e.id)+"|"+string(e.data))
			}
			_, err := r.next()
			require.ErrorIs(t, err, io.ErrUnexpectedEOF)
		}
	}
	_, err := (&eventReader{buffer: &buffer{source: strings.NewReader(long), limit: 2000}}).next()
	require.ErrorContains(t, err, "limit of 2000 bytes")
}

func TestKeepAliveNeverSplitsAnEvent(t *testing.T) {
	out := httptest.NewRecorder()
	w := agentWriter{ResponseWriter: out}
	w.keepAlive()
	for _, part := range []string{"data: 1", "2\n\n"} {
		io.WriteString(&w, part)
		w.comment()
	}
	w.endKeepAlive()
	w.comment()
	require.Equal(t, "data: 12\n\n:\n\n", out.Body.String())
}

// BenchmarkToolCall measures the checks of a request and its response, without the guard and the network.
func BenchmarkToolCall(b *testing.B) {
	e, caller := offline(b)
	request := []byte(toolCall(`"name":"add","arguments":{"path":"/docs/report.txt","lines":20},` + ownMeta))
	response := []byte(`{"jsonrpc":"2.0","id":1,"result":{"resultType":"complete","content":[{"type":"text","text":"` + strings.Repeat("x", 500) + `"}]}}`)
	h := http.Header{headerVersion: {revision}, headerMethod: {"tools/call"}, headerName: {"add"}}
	for b.Loop() {
		m, refusal := Parse(request)
		if _, wrong := e.parameters.check(h, m); refusal != nil || wrong != nil || checkMirrors(h, m) != nil {
			b.Fatal("refused")
		}
		c, _ := e.Admit(Peer{Caller: caller}, m, func(*guard.Request) (*guard.Call, *guard.Refusal) { return &guard.Call{Caller: caller}, nil })
		setMirrors(h, m)
		reply, _ := ReadReply(response)
		e.Filter(caller, &reply)
		c.Answer(&reply)
		c.forget()
	}
}
