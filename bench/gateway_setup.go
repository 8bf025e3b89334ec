package bench

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/identity"
)

const (
	toolName      = "read_ticket"
	toolArguments = `{"ticket":4711,"fields":"subject,status"}`
	toolText      = "The printer in the sales office is out of paper."

	mcpHeaders = "Accept: application/json, text/event-stream\r\nMCP-Protocol-Version: 2026-07-28\r\n" +
		"Mcp-Method: tools/call\r\nMcp-Name: " + toolName + "\r\n"
	mcpRequest = `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"` + toolName + `","arguments":` + toolArguments +
		`,"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}}}`
	toolResponse = `{"jsonrpc":"2.0","id":1,"result":{"resultType":"complete","content":[{"type":"text","text":"` + toolText + `"}]}}`

	gatewayConfig = `
name: bench
listen: 127.0.0.1:0
ops: {listen: "127.0.0.1:0"}
log: {level: warn}
cluster: {addresses: [%q], token_file: %q}
spool: {dir: %q}
limits: {open_calls: 8192, open_calls_per_caller: 8192}
routes:
  - {path: /api, kind: http, upstream: %[4]q, application: %q, operations: {"GET /tickets/{id}": %q}}
  - {path: /mcp, kind: mcp, upstream: %[4]q, application: %[7]q, tools: {` + toolName + `: %[8]q}}
`
)

// gatewayBed adds a tool and its proxies to a testbed.
type gatewayBed struct {
	*testbed
	guarded                      *fixture // the MCP server's application, which has a policy
	gateway, bare, pooled, nginx *proxy   // nginx may be nil
	httpCall, mcpCall, decision  load.Operation
	uploaded                     int64 // records, after the gateway's last turn
}

// proxy is a running child of ServeProxy.
type proxy struct {
	*process
	nodeAddress
	kind string
}

func (p *proxy) subject(name string, op load.Operation) *subject {
	s := &subject{name: name, nodes: []load.Node{{Address: hostOf(p.Public)}}, op: op}
	if p.kind != proxyGateway {
		s.ceiling = p.kind
	}
	if p.kind != proxyNginx { // its workers are other processes
		s.server = p.process
	}
	return s
}

func (b *testbed) startGateway(ctx context.Context) (*gatewayBed, error) {
	g := &gatewayBed{testbed: b, guarded: &fixture{api: b.Client, prefix: "bench-mcp-"}}
	if err := g.guarded.install(ctx, ""); err != nil {
		return nil, err
	}
	text := fmt.Sprintf(`forbid (principal in Group::"contractors", action == Action::"CallTool", resource in Application::%q);`, g.guarded.application.ID)
	if _, err := b.Client.CreatePolicy(ctx, wire.PolicyRequest{ID: "bench-calls", Text: text}); err != nil {
		return nil, fmt.Errorf("creating a policy: %w", err)
	}
	token, err := b.Client.CreateAPIToken(ctx, wire.APITokenRequest{
		Name: "bench", Roles: []identity.Role{identity.RoleGateway}, Applications: []string{b.application.ID, g.guarded.application.ID},
	})
	if err != nil {
		return nil, fmt.Errorf("creating the gateway's API token: %w", err)
	}
	if err := g.startProxies(ctx, token.Token); err != nil {
		return nil, err
	}
	return g, g.prepareCalls(ctx, token.Token)
}

func (g *gatewayBed) startProxies(ctx context.Context, apiToken string) error {
	tokenFile, node := filepath.Join(g.dir, "gateway.token"), g.own[0].spec.Listen.Public
	err := os.WriteFile(tokenFile, []byte(apiToken), 0o600)
	start := func(spec proxySpec) *proxy {
		p := &proxy{kind: spec.Kind}
		if err != nil {
			return p
		}
		if p.process, err = g.start(ctx, child{args: []string{"proxy-server"}, spec: spec}, &p.nodeAddress); err == nil {
			g.onClose(p.stop)
		}
		return p
	}
	tool := start(proxySpec{Kind: proxyTool}).Public
	g.bare, g.pooled = start(proxySpec{Kind: proxyBare, Upstream: tool}), start(proxySpec{Kind: proxyTuned, Upstream: tool})
	g.gateway = start(proxySpec{Kind: proxyGateway, Config: fmt.Sprintf(gatewayConfig, node, tokenFile, filepath.Join(g.dir, "spool"), tool,
		g.application.ID, g.readScope(), g.guarded.application.ID, g.guarded.readScope())})
	if nginxPath() != "" {
		g.nginx = start(proxySpec{Kind: proxyNginx, Dir: g.dir, Config: fmt.Sprintf(nginxConfig,
			runtime.GOMAXPROCS(0), hostOf(tool), hostOf(node), g.readScope(), g.application.ID+":"+g.application.Secret)})
	}
	return err
}

func (g *gatewayBed) prepareCalls(ctx context.Context, apiToken string) error {
	plain, plainErr := g.mintPool(ctx, g.nodes, g.mint(), 1)
	guarded, guardedErr := g.guarded.mintPool(ctx, g.nodes, g.guarded.mint(), 1)
	if err := cmp.Or(plainErr, guardedErr); err != nil {
		return err
	}
	question, err := json.Marshal(wire.GatewayCall{
		ID: "bench", Gateway: "bench", Token: guarded.tokens[0], Application: g.guarded.application.ID, Tool: toolName,
		RequiredScope: g.guarded.readScope(), SourceIP: "127.0.0.1", CallContent: wire.CallContent{Arguments: json.RawMessage(toolArguments)},
	})
	head := func(request string, p *pool) string {
		return request + " HTTP/1.1\r\nHost: " + hostOf(g.gateway.Public) + "\r\nAuthorization: Bearer " + p.tokens[0] + "\r\n"
	}
	g.httpCall = constant([]byte(head("GET /api/tickets/4711", plain)+"\r\n"), toolText)
	g.mcpCall = constant(assemble(new(load.Call), head("POST /mcp", guarded)+jsonHeader+mcpHeaders+"Content-Length: ", mcpRequest), toolText)
	g.decision = constant(assemble(new(load.Call), post("/api/v1/calls/decisions", adminHeader(apiToken), jsonHeader), string(question)), `"allowed":true`)
	return err
}

// constant repeats one request, whose response must contain the text.
func constant(request []byte, text string) load.Operation {
	return load.Operation{
		Name: "call", Request: func(*load.Call) []byte { return request },
		Check: func(_ *load.Call, body []byte) load.Failure { return expect(body, text) },
	}
}

// awaitUpload ends a gateway's turn once the node has its records, so that they do not slow the next subject. The wait is mostly
// idle, so only its CPU time counts towards the turn. The number of records shows whether the node decided the calls.
func (g *gatewayBed) awaitUpload(recordsPerCall int64) func(context.Context, *load.Sample) error {
	ops := servers{Remote: Remote{Ops: []string{g.gateway.Ops}}}
	cpu := func() time.Duration { return g.gateway.cpu() + g.own[0].cpu() }
	return func(ctx context.Context, sample *load.Sample) error {
		calls, before := sample.Operations[0], cpu()
		want := g.uploaded + recordsPerCall*calls.Completed
		err := await(ctx, "the gateway's records", func(ctx context.Context) bool {
			values := ops.scrape(ctx)[0].values
			g.uploaded = int64(values["deputy_gateway_spool_uploaded_records_total"])
			return g.uploaded >= want && values["deputy_gateway_spool_pending_bytes"] == 0
		})
		sample.Elapsed += (cpu() - before) / time.Duration(runtime.GOMAXPROCS(0))
		return cmp.Or(err, refuse(calls.Failed == 0 && g.uploaded >= want+max(calls.Completed, 1), "the gateway recorded decisions that the node should have made"))
	}
}
