package stdio

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/gateway/mcp"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/test/testgateway"
)

// scene is a relay whose agent and server are both played by the test.
type scene struct {
	*testing.T
	Options
	files  *testgateway.Files
	agent  *testgateway.Agent
	token  *atomic.Value
	script string // the child; descriptors 3 and 4 connect it with server

	client, server side
	signal         func()
	exit           chan string
}

type side struct {
	t     *testing.T
	out   *os.File
	lines chan string
}

func newSide(t *testing.T) (s side, from, to *os.File) {
	from, out, err := os.Pipe()
	require.NoError(t, err)
	in, to, err := os.Pipe()
	require.NoError(t, err)
	s = side{t, out, make(chan string, 100)}
	go func() {
		defer close(s.lines)
		readLines(in, mcp.DefaultMaxMessage, func(l line) bool { s.lines <- string(l.data); return true })
	}()
	for _, file := range []*os.File{from, out, in, to} {
		t.Cleanup(func() { file.Close() })
	}
	return s, from, to
}

func (s side) send(lines ...string) { io.WriteString(s.out, strings.Join(lines, "\n")+"\n") }

func (s side) expect(parts ...string) {
	s.t.Helper()
	got := testgateway.Receive(s.t, s.lines)
	for _, part := range parts {
		require.Contains(s.t, got, part)
	}
}

func (s *scene) start() {
	s.Server = exec.Command("sh", "-c", cmp.Or(s.script, "cat <&3 & cat >&4"))
	s.Server.ExtraFiles = make([]*os.File, 2)
	s.server, s.Server.ExtraFiles[0], s.Server.ExtraFiles[1] = newSide(s.T)
	s.client, s.In, s.Out = newSide(s.T)
	ctx, cancel := context.WithCancel(s.Context())
	o, exit := s.Options, make(chan string, 1)
	s.signal, s.exit = cancel, exit
	done := start(func() { exit <- fmt.Sprint(Run(ctx, o)) })
	s.Cleanup(func() { <-done })
}

func message(id int, method, params string) string {
	return fmt.Sprintf(`{"jsonrpc":"2.0","method":%q,"params":{%s},"id":%d}`, method, params, id)
}

func read(id int) string { return message(id, "tools/call", `"name":"read"`) }

func result(id int, members string) string {
	return fmt.Sprintf(`{"jsonrpc":"2.0","result":{%s},"id":%d}`, members, id)
}

func pass(from, to side, text string) {
	from.t.Helper()
	from.send(text)
	to.expect(text)
}

func (s *scene) call(request, response string) {
	s.Helper()
	pass(s.client, s.server, request)
	pass(s.server, s.client, response)
}

func (s *scene) refused(request string, parts ...string) {
	s.Helper()
	s.client.send(request)
	s.client.expect(parts...)
}

func TestRelay(t *testing.T) {
	files := testgateway.NewFiles(t)
	for name, test := range map[string]func(*scene){
		"messages are checked in both directions":      testMessages,
		"nothing of a stopped call reaches the agent":  testStop,
		"a server that does not read delays no stop":   testBlockedServer,
		"a new token may change only the scopes":       testNewToken,
		"a wait for an approval blocks nothing":        testApproval,
		"renewal ends at a stop":                       testRenewal,
		"an exit ends the calls and the process group": testExit,
		"a signal ends a server that ignores it":       testSignal,
		"processes share and reuse spools":             testSpools,
		"a bad token starts no server":                 testBadToken,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &scene{T: t, files: files, agent: files.Agent(t), token: new(atomic.Value)}
			s.token.Store(s.agent.Token(0, "files.read"))
			s.Options = Options{
				Client: files.Admin, Name: "desk", Application: "files", SpoolDir: t.TempDir(),
				Rules:  mcp.Rules{Tools: map[string]string{"read": "files.read", "write": "files.write"}},
				Tokens: Tokens{Read: func() (string, error) { return s.token.Load().(string), nil }},
			}
			test(s)
		})
	}
}

func testMessages(s *scene) {
	s.MaxMessage = 1000
	s.start()
	huge := `"text":"` + strings.Repeat("x", 3*readBuffer) + `"`
	s.server.send("Listening on stdio", "[INFO] ready", `{"level":"info"}`, result(99, ""))
	s.call(message(0, "initialize", `"protocolVersion":"2024-11-05"`), result(0, ""))
	s.refused(message(1, "tools/call", `"name":"write"`), `"id":1`, "files.write")
	s.refused(message(2, "ping", "\"x\":\r"+read(3)+"\r"), `"id":2`, "carriage return")
	s.refused(message(3, "ping", huge), `"id":3`, "--max-message-mib")
	s.refused("{", `"id":null`, "-32700")
	s.client.send(`{"jsonrpc":"2.0","method":"tools/call","params":{"name":"read"}}`, "")

	pass(s.client, s.server, read(4))
	s.refused(read(4), "use a new id")
	pass(s.server, s.client, message(4, "roots/list", ""))
	pass(s.client, s.server, result(4, `"roots":[]`))
	s.server.send(result(4, huge))
	s.client.expect(`"id":4`, "--max-message-mib")

	pass(s.client, s.server, read(5))
	pass(s.client, s.server, `{"jsonrpc":"2.0","method":"notifications/cancelled","params":{"requestId":5}}`)
	s.call(read(6), result(6, ""))
	pass(s.client, s.server, message(7, "tools/list", ""))
	s.client.out.Close()
	s.server.send(result(7, `"tools":[{"name":"write"},{"name":"read"}]`))
	s.client.expect(`"tools":[{"name":"read"}]`)
	require.Equal(s, "0 <nil>", testgateway.Receive(s.T, s.exit))
	s.agent.RequireOutcomes("tool-error", "agent-left", "")
}

func testStop(s *scene) {
	s.start()
	s.call(read(1), result(1, `"task":{"taskId":"t1","status":"working"}`))
	pass(s.client, s.server, read(2))
	received := make(chan string, 2)
	go func() {
		for range 2 {
			text := <-s.server.lines
			if m, _ := mcp.Parse([]byte(text)); m.IsRequest() {
				s.server.send(`{"id":` + string(m.ID) + `,"result":{"status":"cancelled"}}`)
			}
			received <- text
		}
	}()
	require.Equal(s, wire.CallCounts{Ended: 2, AskedToCancel: 2}, s.agent.Stop())
	s.client.expect(`"id":2`, `"code":"stopped"`)
	cancellations := testgateway.Receive(s.T, received) + testgateway.Receive(s.T, received)
	require.Contains(s, cancellations, `"notifications/cancelled","params":{"requestId":2`)
	require.Contains(s, cancellations, `"tasks/cancel","params":{"taskId":"t1"}`)
	s.refused(read(3), "revoked")

	s.token.Store(s.agent.Token(0, "files.read"))
	s.refused(read(2), "use a new id")
	s.refused(message(4, "tasks/result", `"taskId":"t1"`), "Unknown task")
	s.server.send(`{"jsonrpc":"2.0","method":"notifications/message"}`, result(2, ""), message(9, "sampling/createMessage", ""))
	s.server.expect(`"id":9,"error"`)
	s.call(read(5), result(5, ""))
}

func testBlockedServer(s *scene) {
	s.script = "head -c 1 >&4; echo >&4; cat <&3"
	s.start()
	s.client.send(message(1, "tools/call", `"name":"read","text":"`+strings.Repeat("x", 2<<20)+`"`))
	s.server.expect("{")
	require.Zero(s, s.agent.Stop(), "the call has not reached the tool")
	s.client.expect(`"code":"stopped"`)
	require.Equal(s, "137 <nil>", testgateway.Receive(s.T, s.exit))
}

func testNewToken(s *scene) {
	s.start()
	s.call(message(0, "initialize", ""), result(0, `"capabilities":{"tools":{}}`))
	pass(s.client, s.server, message(1, "subscriptions/listen", `"notifications":{"promptsListChanged":true}`))
	s.token.Store(s.agent.Token(0))
	s.client.expect("notifications/tools/list_changed")
	s.client.expect("notifications/prompts/list_changed", `subscriptionId":1`)
	s.call(message(2, "tools/call", `"name":"write"`), result(2, ""))
	s.token.Store(s.files.Agent(s.T).Token(0))
	s.refused(read(3), "another agent or user")
}

func testRenewal(s *scene) {
	lifetimes, minted := make(chan int64, 1), make(chan string, 10)
	lifetimes <- 6
	close(lifetimes)
	s.Tokens = Tokens{Mint: func(ctx context.Context) (string, error) {
		token, err := s.agent.Mint(ctx, <-lifetimes)
		minted <- token
		return token, err
	}}
	s.start()
	pass(s.client, s.server, message(1, "subscriptions/listen", ""))
	s.client.expect("expired")
	s.server.expect("notifications/cancelled")
	s.call(read(2), result(2, ""))
	require.Len(s, minted, 2)
	s.agent.Stop()
	s.refused(read(3), "restart this MCP server")
	s.refused(read(4), "restart this MCP server")
	require.Len(s, minted, 2)
}

// requireEnd checks the exit code, and that no process still holds the child's descriptors.
func (s *scene) requireEnd(code string) {
	s.Helper()
	require.Equal(s, code+" <nil>", testgateway.Receive(s.T, s.exit))
	s.Server.ExtraFiles[1].Close()
	require.Empty(s, testgateway.Receive(s.T, s.server.lines))
}

func testExit(s *scene) {
	s.script = "cat <&3 >&4 & read line; exit 7"
	s.start()
	s.refused(read(1), `"id":1`, "has exited")
	s.requireEnd("7")
	s.agent.RequireOutcomes("tool-error")
}

func testSignal(s *scene) {
	s.script = "trap '' TERM; cat >&4; cat <&3"
	s.start()
	pass(s.client, s.server, read(1))
	s.signal()
	s.client.expect(`"code":"shutdown"`)
	s.server.expect("notifications/cancelled")
	s.requireEnd("0")
}

func testSpools(s *scene) {
	for _, stays := range []bool{true, false, false} {
		s.start()
		if s.call(read(1), result(1, "")); !stays {
			s.signal()
			s.requireEnd("0")
		}
	}
	require.DirExists(s, filepath.Join(s.SpoolDir, "2"))
	require.NoDirExists(s, filepath.Join(s.SpoolDir, "3"))
}

func testBadToken(s *scene) {
	s.agent.Stop()
	s.start()
	require.Contains(s, testgateway.Receive(s.T, s.exit), "revoked")
	require.Nil(s, s.Server.Process)
}

func testApproval(s *scene) {
	testgateway.NeedApproval(s.T, s.files.Admin, s.agent.ID)
	token, err := s.files.Admin.CreateAPIToken(s.Context(), wire.APITokenRequest{Name: "approver", Roles: []identity.Role{identity.RoleApprover}})
	require.NoError(s, err)
	approver, err := client.New(client.Options{Addresses: []string{s.files.Cluster.URL(0)}, Token: token.Token})
	require.NoError(s, err)
	s.start()
	s.client.send(read(1))
	refusal := testgateway.Receive(s.T, s.client.lines)
	const accepted = `"name":"read","inputResponses":{"deputy-approval":{"action":"accept"}}`
	s.client.send(message(2, "tools/call", accepted), `{"jsonrpc":"2.0","method":"notifications/cancelled","params":{"requestId":2}}`, message(3, "tools/call", accepted))
	s.refused(read(3), "use a new id")
	s.call(message(4, "ping", ""), result(4, ""))
	testgateway.Approve(s.T, approver, refusal)
	s.server.expect(read(3))
	pass(s.server, s.client, result(3, ""))
}
