package main

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDemoMailboxServesMCP(t *testing.T) {
	server, err := serveMailbox()
	require.NoError(t, err)
	defer server.Close()
	post := func(method, params string) *http.Response {
		body := `{"jsonrpc":"2.0","id":1,"method":"` + method + `","params":` + params + `}`
		response, err := (&http.Client{Timeout: readyTimeout}).Post("http://"+server.Addr+"/mcp", "application/json", strings.NewReader(body))
		require.NoError(t, err)
		return response
	}
	read := func(response *http.Response) string {
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		return string(text)
	}

	watch := post("tools/call", `{"name":"watch_inbox","_meta":{"progressToken":1}}`)
	for _, c := range []struct{ method, params, want string }{
		{"server/discover", `{}`, `"code":-32601`},
		{"initialize", `{}`, `"protocolVersion":"2025-11-25"`},
		{"tools/list", `{}`, `"name":"watch_inbox"`},
		{"tools/call", `{"name":"create_draft","arguments":{"text":"Thanks"}}`, "stored"},
		{"tools/call", `{"name":"search_messages","arguments":{"text":"Thanks"}}`, `found [\"Draft: Thanks\"]`},
		{"tools/call", `{"name":"send"}`, `"code":-32602`},
		{"tools/call", `{`, "send one JSON-RPC message"},
	} {
		require.Contains(t, read(post(c.method, c.params)), c.want)
	}
	require.Contains(t, read(watch), "there is a new message")
}
