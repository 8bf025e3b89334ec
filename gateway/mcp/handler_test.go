package mcp_test

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/test/testgateway"
)

var (
	read       = request(1, "tools/call", `"name":"read"`)
	modernRead = request(1, "tools/call", `"name":"read",`+meta)
	allTools   = result(1, `"tools":[{"name":"write"},{"name":"read"}]`)
	readTools  = result(1, `"tools":[{"name":"read"}]`)
)

func TestRoute(t *testing.T) {
	files := testgateway.NewFiles(t)
	for name, test := range map[string]func(*scene){
		"bytes pass unchanged and outcomes are recorded":    testOutcomes,
		"refusals do not reach the server":                  testRefusals,
		"a policy's refusal is a tool result":               testPolicy,
		"an approval's round stays at the gateway":          testApprovalRound,
		"headers equal the body":                            testHeaders,
		"lists are filtered in every form":                  testLists,
		"sessions belong to one agent and route":            testSessions,
		"report-only mode refuses only stops and garbage":   testReportOnly,
		"a stop closes current calls":                       testStop,
		"a stop cancels earlier calls":                      testCancellation,
		"calls that end unattended are not cancelled":       testUnattendedEnd,
		"tasks are sealed and cancelled":                    testTasks,
		"unconfirmed cancellations count as unknown":        testUnconfirmed,
		"tasks keep their rules at other gateways":          testMovedTask,
		"tasks can be cancelled at the limit":               testTaskLimit,
		"redirects are not passed on":                       testRedirect,
		"expiry ends only listening streams":                testExpiry,
		"bad responses are explained and free their memory": testBadResponses,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newScene(t, files)
			test(s)
			require.Empty(t, s.arrivals)
		})
	}
}

func testOutcomes(s *scene) {
	message := request(1, "tools/call", ` "name" : "re\u0061d", "arguments":{"n":12345678901234567890.0}`)
	for _, response := range []string{result(1, `"content":[{"isError":true}]`), result(1, `"isError":true`), `{"id":1,"error":{}}`} {
		a, got := s.call(message, response)
		require.Equal(s, []string{message, response, ""}, []string{a.body, got, a.Header.Get("Authorization")})
	}
	events := progress + "event: message\ndata: " + result(1, `"isError":true`) + "\n\n"
	a, r := s.stream(read, events)
	a.end()
	require.Equal(s, events, r.rest())
	s.agent.RequireOutcomes("", "tool-error", "tool-error", "tool-error")
}

func testRefusals(s *scene) {
	s.as("wrong").refused(401, "not valid", read)
	s.refused(200, `-32602,"message":"Unknown tool: drop"`, request(1, "tools/call", `"name":"drop"`))
	s.refused(200, "-32002", request(1, "resources/read", `"uri":"file:///docs/../etc"`))
	s.refused(200, "-32601", request(1, "Tools/Call", ""))
	s.refused(404, "-32601", request(1, "other", meta), modern("other", "")...)
	s.refused(400, `"id":1,"error":{"code":-32600`, request(1, "tools/call", `"name":"read","Name":"write"`))
	s.refused(413, "body_kib", read+strings.Repeat(" ", 64<<10))
	s.refused(415, "UTF-8", read, "Content-Type", "application/json; charset=utf-7")
	s.refused(415, "UTF-8", read, "Content-Type", "text/plain")
	s.refused(415, "uncompressed", read, "Content-Encoding", "br")
	s.refused(405, "POST", "GET", modern("", "")...)
	s.refused(400, "no responses", result(1, ""), modern("", "")...)
	s.refused(400, "-32022", strings.Replace(request(1, "ping", meta), "2026", "2030", 1), "Mcp-Protocol-Version", "2030-07-28", "Mcp-Method", "ping")
	s.refused(200, "Unknown resource", request(1, "completion/complete", `"ref":{"type":"ref/resource","uri":"file:///docs/a/{p}"},"argument":{"value":"../"}`))
	several := s.refused(403, "files.admin", request(1, "subscriptions/listen", `"notifications":{"resourceSubscriptions":["file:///keys","file:///docs/hr/a"]}`))
	require.Contains(s, several.Header.Get("WWW-Authenticate"), `scope="files.read files.write files.admin"`)
	for _, c := range [][2]string{
		{"tools/call", `"name":"write"`},
		{"prompts/get", `"name":"draft"`},
		{"resources/read", `"uri":"file:///docs/hr/a"`},
		{"resources/subscribe", `"uri":"file:///docs/hr/a"`},
		{"completion/complete", `"ref":{"type":"ref/prompt","name":"draft"}`},
		{"completion/complete", `"ref":{"type":"ref/resource","uri":"file:///docs/{p}"}`},
		{"subscriptions/listen", `"notifications":{"resourceSubscriptions":["file:///docs/a","file:///docs/hr/a"]}`},
	} {
		r := s.refused(403, "files.write", request(1, c[0], c[1]))
		require.Regexp(s, `insufficient_scope.* scope="files.read files.write"`, r.Header.Get("WWW-Authenticate"))
		s.as(s.agent.Token(0)).call(request(1, c[0], c[1]), result(1, ""))
	}
}

func testPolicy(s *scene) {
	_, err := s.files.Admin.PatchApplication(s.Context(), "files", map[string]any{"arguments": []map[string]string{{"tool": "read_lines", "name": "lines", "type": "long"}}})
	require.NoError(s, err)
	_, err = s.files.Admin.CreatePolicy(s.Context(), wire.PolicyRequest{
		ID: "short", Text: `forbid (principal, action == Action::"CallTool", resource) when { context.arguments has lines && context.arguments.lines > 9 };`,
	}, client.Fenced(testgateway.Patience))
	require.NoError(s, err)
	s.refused(200, `"resultType":"complete","isError":true,"content":[{"type":"text","text":"Refused by policy short: `,
		request(1, "tools/call", `"name":"read_lines","arguments":{"lines":10},`+meta), modern("tools/call", "read_lines")...)
	s.call(request(1, "tools/call", `"name":"read_lines","arguments":{"lines":9}`), result(1, ""))
}

func testHeaders(s *scene) {
	for _, headers := range [][]string{
		nil, modern("ping", "read"), modern("tools/call", "write"), modern("tools/call", "read")[:4],
		modern("tools/call", "read", "Mcp-Name", "write"), modern("tools/call", "=?BASE64?cmVhZA==?="),
	} {
		s.refused(400, "-32020", modernRead, headers...)
	}
	s.refused(400, "-32020", read, modern("tools/call", "read")...)
	a, _ := s.call(read, result(1, ""), "Mcp-Name", "write", "Mcp-Method", "ping", "Mcp-Param-Zone", "1", "Mcp_Name", "write")
	for name := range a.Header {
		require.NotContains(s, name, "Mcp")
	}

	// The gateway has not seen the schema yet.
	schema := result(1, `"tools":[{"name":"read","inputSchema":{"properties":{"at":{"properties":{"zone":{"x-mcp-header":"zone"}}}}}}]`)
	message := request(1, "tools/call", `"name":"read","arguments":{"at":{"zone":42},"decoy":7},`+meta)
	wait := s.send(message, modern("tools/call", "=?base64?cmVhZA==?=", "Mcp-Param-Zone", "42.0", "Mcp-Session-Id", "s1")...)
	s.next().json(result(1, `"tools":[],"nextCursor":"2"`))
	require.Contains(s, s.next().events("data: "+schema+"\n\n").body, `"cursor":"2"`)
	h := s.next().json(result(1, "")).Header
	require.Equal(s, []string{"read", "42", ""}, []string{h.Get("Mcp-Name"), h.Get("Mcp-Param-Zone"), h.Get("Mcp-Session-Id")})
	wait(200)
	go func() {
		for a := range s.arrivals {
			a.json(schema)
		}
	}()
	defer close(s.arrivals)
	for _, forged := range [][]string{nil, {"Mcp-Param-Zone", "7"}, {"Mcp-Param-Zone", "42", "Mcp-Param-Decoy", "7"}} {
		s.refused(400, "-32020", message, modern("tools/call", "read", forged...)...)
	}
}

func testLists(s *scene) {
	list, session := request(1, "tools/list", ""), s.initialize()
	_, got := s.call(list, allTools, session...)
	require.Equal(s, readTools, got)
	_, r := s.stream(list, "data: [\r\ndata: "+allTools+"]\r\n\r\n", session...)
	require.Equal(s, readTools, r.field("data"))

	a, r := s.stream(list, "id: e1\ndata:\n\n", session...)
	a.end()
	id := r.field("id")
	s.refused(400, "no such event", "GET", "Last-Event-ID", "e1")
	s.as(s.files.Agent(s).Token(0)).refused(400, "no such event", "GET", "Last-Event-ID", id)
	a, r = s.stream("GET", "data: "+allTools+"\n\n", append(session, "Last-Event-ID", id)...)
	require.Equal(s, []string{"e1", readTools}, []string{a.Header.Get("Last-Event-ID"), r.field("data")})
}

func testSessions(s *scene) {
	session := s.initialize()
	for _, message := range []string{read, result(5, `"roots":[]`), "GET", "DELETE"} {
		s.refused(404, "no such MCP session", message, "Mcp-Session-Id", "s1")
		s.as(s.files.Agent(s).Token(0)).refused(404, "no such MCP session", message, session...)
		a, _ := s.as(s.agent.Token(0)).call(message, result(1, ""), session...)
		require.Equal(s, "s1", a.Header.Get("Mcp-Session-Id"))
	}
	s.stream(read, progress, session...)
	s.refused(400, "use a new id", read, session...)
	s.url += "-trial"
	s.refused(404, "no such MCP session", read, session...)
}

func testReportOnly(s *scene) {
	s.url += "-trial"
	for _, message := range []string{request(1, "tools/list", ""), request(1, "tools/call", `"name":"write"`), request(1, "tools/call", `"name":"drop"`), request(1, "other", "")} {
		_, got := s.call(message, allTools)
		require.Equal(s, allTools, got)
	}
	s.refused(400, "batch", "["+read+"]")
	s.agent.Stop()
	s.refused(401, "revoked", read)
}

func testStop(s *scene) {
	left, r := s.stream(modernRead, progress, modern("tools/call", "read")...)
	r.Body.Close()
	testgateway.Receive(s, left.Context().Done())
	s.agent.RequireOutcomes("agent-left")

	streaming, r := s.stream(modernRead, progress+`data: {"half`, modern("tools/call", "read")...)
	wait := s.send(modernRead, modern("tools/call", "read")...)
	silent := s.next()
	_, listening := s.stream("GET", ":\n")
	require.Equal(s, wire.CallCounts{Ended: 2}, s.agent.Stop())
	for _, text := range []string{r.rest(), wait(200).rest()} {
		require.Regexp(s, `"id":1,"error":.*"code":"stopped"`, text)
		require.NotContains(s, text, "half")
	}
	require.Contains(s, listening.field("data"), "session was stopped")
	_, err := io.ReadAll(listening.lines)
	require.ErrorIs(s, err, io.ErrUnexpectedEOF)
	testgateway.Receive(s, streaming.Context().Done())
	testgateway.Receive(s, silent.Context().Done())
}

func testCancellation(s *scene) {
	for _, situation := range []string{"connected", "disconnected", "resumable", "polling"} {
		s.token = s.agent.Token(0)
		a, r := s.stream(read, progress, s.initialize()...)
		switch situation {
		case "disconnected":
			r.Body.Close()
		case "resumable":
			a.events("id: 1\n\n")
			r.field("id")
			r.Body.Close()
			testgateway.Receive(s, a.Context().Done())
		case "polling":
			a.events("id: 1\n\n").end()
			require.NotContains(s, r.rest(), "error")
		}
		want := wire.CallCounts{Unknown: 1, AskedToCancel: 1}
		if strings.HasSuffix(situation, "connected") { // the gateway still reads the response
			want.Ended, want.Unknown = 1, 0
		}
		cancellation := s.stopAndCancel("", want)
		require.Contains(s, cancellation.body, `"notifications/cancelled","params":{"requestId":1,`)
		require.Equal(s, "s1", cancellation.Header.Get("Mcp-Session-Id"))
	}
	s.agent.RequireOutcomes("stopped", "stopped", "stopped", "stopped")
}

func testUnattendedEnd(s *scene) {
	session := s.initialize()
	leave := func(id int, events string) *arrival {
		a, r := s.stream(request(id, "tools/call", `"name":"read"`), events, session...)
		r.field("data")
		r.Body.Close()
		return a
	}
	unread := leave(1, progress)
	leave(2, "id: 1\n"+progress)
	s.stream("GET", "data: "+result(2, `"isError":true`)+"\n\n", session...)
	leave(3, progress)
	s.call(`{"jsonrpc":"2.0","method":"notifications/cancelled","params":{"requestId":3}}`, "", session...)
	unread.events(progress).events("data: " + result(1, "") + "\n\n")
	s.agent.RequireOutcomes("", "tool-error", "agent-left")
	leave(4, progress)
	s.call("DELETE", "", session...)
	s.agent.RequireOutcomes("", "tool-error", "agent-left", "agent-left")
	require.Zero(s, s.agent.Stop())
}

func testTasks(s *scene) {
	const working = `"taskId":"t1","status":"working"`
	_, got := s.call(read, result(1, `"task":{`+working+`}`))
	id, other := taskID.FindString(got), s.as(s.files.Agent(s).Token(0))
	poll := request(1, "tasks/get", `"taskId":"`+id+`"`)
	s.refused(200, "Unknown task", request(1, "tasks/get", `"taskId":"t1"`))
	s.as(s.agent.Token(0, "files.write")).refused(403, "files.read", poll)
	other.refused(200, "Unknown task", poll)
	other.refused(200, "Unknown task", request(1, "subscriptions/listen", `"notifications":{"taskIds":["t1"]}`))
	other.refused(200, "Unknown task", request(1, "ping", `"_meta":{"io.modelcontextprotocol/related-task":{"taskId":"t1"}}`))
	_, got = s.call(request(1, "tasks/list", ""), result(1, `"tasks":[{"taskId":"t2"},{"taskId":"t1"}]`))
	require.Equal(s, result(1, `"tasks":[{"taskId":"`+id+`"}]`), got)
	s.call(poll, result(1, `"taskId":"t1","status":"failed"`))
	s.agent.RequireOutcomes("tool-error")

	s.call(modernRead, result(1, `"resultType":"task",`+working), modern("tools/call", "read")...)
	a, got := s.call(request(1, "tasks/get", `"taskId":"`+id+`",`+meta), result(1, working), modern("tasks/get", id)...)
	require.Contains(s, got, id)
	for method, a := range map[string]*arrival{"tasks/get": a, "tasks/cancel": s.stopAndCancel(result(1, `"status":"cancelled"`), wire.CallCounts{Ended: 1, AskedToCancel: 1})} {
		require.Contains(s, a.body, method+`","params":{"taskId":"t1","_meta"`)
		require.Equal(s, []string{method, "t1"}, []string{a.Header.Get("Mcp-Method"), a.Header.Get("Mcp-Name")})
	}
	s.as(s.agent.Token(0)).refused(200, "Unknown task", poll)
}

func testExpiry(s *scene) {
	s.token = s.agent.Token(5)
	a, call := s.stream(read, ":\n")
	_, get := s.stream("GET", ":\n")
	_, listen := s.stream(request(1, "subscriptions/listen", meta), ":\n", modern("subscriptions/listen", "")...)
	require.Contains(s, get.rest(), "expired")
	require.Contains(s, listen.rest(), "expired")
	a.events("data: " + result(1, "") + "\n\n")
	require.Equal(s, result(1, ""), call.field("data"))
}

func testBadResponses(s *scene) {
	sized := func(n int) string { return result(1, `"text":"`+strings.Repeat("x", n)+`"`) }
	for want, response := range map[string]string{"buffer_mib": sized(600 << 10), "not a JSON-RPC": "[" + allTools + "]", "compressed": allTools} {
		wait := s.send(modernRead, modern("tools/call", "read")...)
		a := s.next()
		if want == "compressed" {
			a.w.Header().Set("Content-Encoding", "gzip")
		}
		a.json(response)
		require.Contains(s, wait(502).rest(), want)
	}
	a, r := s.stream(modernRead, progress, modern("tools/call", "read")...)
	a.end()
	require.Contains(s, r.rest(), "ended before the result")
	for range 6 {
		events := "data: " + sized(100<<10) + "\n\n"
		a, r := s.stream(read, progress)
		go func() { a.events(events).end() }()
		require.Equal(s, progress+events, r.rest())
	}
}

// startTask returns the member taskId for later requests.
func (s *scene) startTask() string {
	_, got := s.call(read, result(1, `"task":{"taskId":"t1","status":"working"}`))
	return `"taskId":"` + taskID.FindString(got) + `"`
}

func testUnconfirmed(s *scene) {
	for response, asked := range map[string]int64{`{"id":1,"error":{"code":-32602}}`: 0, result(1, ""): 1} {
		s.token = s.agent.Token(0)
		s.startTask()
		s.stopAndCancel(response, wire.CallCounts{Unknown: 1, AskedToCancel: asked})
	}
}

func testMovedTask(s *scene) {
	id := s.startTask()
	poll := request(1, "tasks/get", id)
	s.startGateway()
	s.as(s.agent.Token(0, "files.write")).refused(403, "files.read", poll)
	s.call(request(1, "tasks/update", id+`,"inputResponses":{}`), result(1, ""))
	s.agent.RequireOutcomes("")
	_, got := s.as(s.agent.Token(0)).call(poll, result(1, `"taskId":"t1","status":"completed"`))
	require.Contains(s, got, id)
	s.stopAndCancel("", wire.CallCounts{Unknown: 1})
	s.startGateway()
	s.as(s.agent.Token(0)).refused(200, "Unknown task", poll)
}

func testTaskLimit(s *scene) {
	s.config.Limits.OpenCallsPerCaller = 4
	s.startGateway()
	id := s.startTask()
	for _, other := range []string{"a", "b", "c"} {
		s.call(read, result(1, `"task":{"taskId":"`+other+`"}`))
	}
	s.call(request(1, "tasks/update", id), result(1, ""))
	s.call(request(1, "tasks/cancel", id), result(1, ""))
}

func testRedirect(s *scene) {
	wait := s.send(read)
	a := s.next()
	a.w.Header().Set("Location", "/mcp/?key=hunter2")
	a.w.WriteHeader(307)
	a.end()
	r := wait(502)
	require.Empty(s, r.Header.Get("Location"))
	require.Contains(s, r.rest(), "route's upstream")
}

func TestNodesDecideURIsUpdatesAndLargeCalls(t *testing.T) {
	s := newScene(t, testgateway.NewFiles(t))
	_, err := s.files.Admin.CreatePolicy(s.Context(), wire.PolicyRequest{
		ID: "closed", Text: `forbid (principal, action == Action::"CallTool", resource) when { resource.name like "resource:file:///docs/*secret" || resource.name == "task:read" };`,
	}, client.Fenced(testgateway.Patience))
	require.NoError(s, err)
	s.config.Limits.BodyKiB, s.config.Limits.BufferMiB = 2048, 8
	s.startGateway()
	long := `"uri":"file:///docs/` + strings.Repeat("é", 4000)
	s.call(request(1, "resources/read", long+`"`), result(1, ""))
	s.refused(200, "policy closed", request(1, "resources/read", long+`/%73ecret"`))
	s.call(request(1, "tools/call", `"name":"read","arguments":{"text":"`+strings.Repeat("x", wire.MaxCallArguments)+`"}`), result(1, ""))
	s.agent.RequireOutcomes("", "")
	s.refused(200, "policy closed", request(1, "tasks/update", s.startTask()+`,"inputResponses":{}`))
}
