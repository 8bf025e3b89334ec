package gateway_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/deputy-id/deputy/test/testcluster"
)

// memoryCap limits the process's writable memory, in KiB. An allocation above it ends the process.
const memoryCap = 256 << 10

// badRequests are complete HTTP messages without the Host and Authorization headers, each with its status.
func badRequests() map[string]int {
	post := func(target, headers, body string) string {
		return fmt.Sprintf("%s HTTP/1.1\r\nContent-Length: %d\r\n%s\r\n%s", target, len(body), headers, body)
	}
	const (
		asJSON  = "Content-Type: application/json\r\nAccept: application/json, text/event-stream\r\n"
		asForm  = "Content-Type: application/x-www-form-urlencoded\r\n"
		put     = "PUT /crm/contacts/1"
		chunked = put + " HTTP/1.1\r\nContent-Type: text/plain\r\nTransfer-Encoding: chunked\r\n"
		hidden  = "GET /v1/contacts/export HTTP/1.1\r\nHost: a\r\n\r\n"
		current = "MCP-Protocol-Version: 2026-07-28\r\n"
		named   = current + "Mcp-Method: tools/call\r\nMcp-Name: read\r\n"
	)
	call := func(headers, params string) string {
		return post("POST /mcp", asJSON+headers, `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{`+params+
			`,"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}}}`)
	}
	deep, huge := strings.Repeat("[", 400_000)+strings.Repeat("]", 400_000), strings.Repeat("x", 1<<20+1)
	all := map[string]int{
		put + " HTTP/1.1\r\nTransfer-Encoding: xchunked\r\n\r\n":                  501,
		"GET /crm/contacts/1 HTTP/1.0\r\n\r\n":                                    505,
		"TRACE /crm/trial/a HTTP/1.1\r\n\r\n":                                     405,
		post(put, "X-Large: "+huge[:64<<10]+"\r\n", ""):                           431,
		put + " HTTP/1.1\r\nContent-Length: 99999999999\r\n\r\n":                  413,
		"POST /mcp HTTP/1.1\r\n" + asJSON + "Content-Length: 99999999999\r\n\r\n": 413,
		chunked + fmt.Sprintf("\r\n%x\r\n%s\r\n0\r\n\r\n", len(huge), huge):       413,
	}
	for _, request := range []string{
		chunked + "Content-Length: 50\r\n\r\n0\r\n\r\n" + hidden, chunked + "\r\n1;a\nx\r\n0\r\n\r\n",
		post(put, "Content-Length: 0\r\n", hidden), post(put, "Transfer-Encoding : chunked\r\n", "0\r\n\r\n"), post("GET /crm/contacts/1", "", hidden),
		post(put, asJSON+"Connection: Content-Type\r\n", "{}"), post(put, "Connection: upgrade\r\nUpgrade: websocket\r\n", ""),
		post(put, "Authorization: Bearer second\r\n", ""), post(put+"?access_token=a", "", ""), post(put+"?_method=DELETE", "", ""), post(put+"?a=1;b=2", "", ""),
		post(put, asForm, "_method=DELETE"), post(put, asForm, `{"a":1}`), post(put, "", "a=1"), post(put, asJSON+asForm, "{}"),
		post(put, asJSON, `{"a":1,"a":2}`), post(put, asJSON, `{} {}`), post(put, asJSON, deep), post(put, asJSON+"Content-Encoding: gzip\r\n", "{}"),
		call(named, `"name":"read","name":"pay"`), call(named, `"name":"read","n\u0061me":"pay"`), call(named, `"name":"read","Name":"pay"`),
		call(named, `"name":"pay"`), call(named+"Mcp-Name: pay\r\n", `"name":"read"`), call(current+"Mcp-Method: ping\r\nMcp-Name: read\r\n", `"name":"read"`),
		call(current+"Mcp-Method: tools/call\r\nMcp-Name: =?base64?cGF5?=\r\n", `"name":"read"`), call(named, `"name":"read","arguments":{"a":`+deep+`}`),
	} {
		all[request] = 400
	}
	for _, path := range strings.Fields(`../contacts/export %2e%2e/x .%2E/x %252e%252e/x ./a /a a%2fb a%5cb a\b ..;/x a%3bb a%00 a%0a ..%20/x %c0%ae a%3fb`) {
		all[post("GET /crm/files/"+path, "", "")] = 400
	}
	for _, path := range strings.Fields(`EXPORT export.json export%20 export/`) {
		all[post("GET /crm/contacts/"+path, "", "")] = 404
	}
	all[post("GET /crm/contacts/%65xport", "", "")] = 403
	return all
}

func sendRaw(address, token, request string) (int, error) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(patience))
	line, rest, _ := strings.Cut(request, "\r\n")
	go func() { // the gateway may respond before it has read everything
		_, _ = io.WriteString(conn, line+"\r\nHost: "+address+"\r\nAuthorization: Bearer "+token+"\r\n")
		_, _ = io.WriteString(conn, rest)
	}()
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return 0, err
	}
	return response.StatusCode, nil
}

func TestAmbiguousAndHugeRequestsAreRefusedUnderAMemoryCap(t *testing.T) {
	t.Parallel()
	binary, err := workshop.Binary()
	require.NoError(t, err)
	s := newSite(t)
	a, address := s.agent(t, "crm.read"), testcluster.Addresses(t, 1)[0]
	config, err := yaml.Marshal(s.config(t, "listen: "+address+"\nlimits: {buffer_mib: 16}"))
	require.NoError(t, err)
	process := exec.CommandContext(t.Context(), "sh", "-c", fmt.Sprintf(`ulimit -s 1024 && ulimit -d %d && exec "$0" gateway --config "$1"`, memoryCap), binary, writeFile(t, string(config)))
	process.Env, process.Stderr = append(os.Environ(), "GOMEMLIMIT=64MiB", "GOMAXPROCS=2"), t.Output()
	require.NoError(t, process.Start())
	t.Cleanup(func() { _ = process.Wait() })
	serves := func() bool {
		status, _ := sendRaw(address, a.token, "PUT /crm/contacts/1 HTTP/1.1\r\nContent-Type: text/plain\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n")
		return status == 200
	}
	require.Eventually(t, serves, patience, 20*time.Millisecond)
	require.EqualValues(t, 1, s.requests()[0].ContentLength, "the tool never receives chunks")
	s.serve(nil)

	var large []string
	for request, expected := range badRequests() {
		status, err := sendRaw(address, a.token, request)
		require.NoError(t, err, "%.300q", request)
		require.Equal(t, expected, status, "%.300q", request)
		if len(request) > 1<<19 {
			large = append(large, request)
		}
	}
	var flood sync.WaitGroup
	for i := range 400 { // 340 MiB at once
		flood.Go(func() { _, _ = sendRaw(address, a.token, large[i%len(large)]) })
	}
	flood.Wait()
	require.Empty(t, s.requests())
	require.Eventually(t, serves, patience, 20*time.Millisecond)
}
