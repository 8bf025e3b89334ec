package main

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

const (
	mailboxPath      = "/mcp/gmail"
	gatewayTokenFile = "gateway.token"
)

const demoGatewayConfig = `# Written by "deputy demo" at every run.
name: demo-gateway
listen: %s
ops: {listen: %q}
cluster:
  addresses: [%q, %q, %q]
  token_file: %q
spool: {dir: %q}
timeouts: {shutdown: 2s}
routes:
  - path: %s
    kind: mcp
    upstream: %s
    application: gmail
    tools: {search_messages: gmail.read, watch_inbox: gmail.read, create_draft: gmail.draft}
`

// newDemoGateway takes the ports of a fourth node. The default ports thus stay free for a gateway of the user.
func newDemoGateway(dir string, basePort int) *demoChild {
	g := &demoChild{
		id: "gateway", title: "the gateway", dir: filepath.Join(dir, "gateway"), port: basePort + demoNodes + 1,
		purposes: map[int]string{publicOffset: "public", opsOffset: "ops"},
	}
	g.args = []string{"gateway", "--config", g.path("gateway.yaml")}
	return g
}

// startGateway puts a gateway in front of the mailbox.
func (s *story) startGateway() {
	url := s.gateway.url() + mailboxPath
	s.run(1, nil, "application update gmail --address "+url)
	if s.tolerate(identity.CodeUpgradeUnderWay) {
		s.printStep("the gateway is skipped: the data is from an earlier version. Run 'deputy cluster finish-upgrade', and restart the demo")
		s.commands = nil
		return
	}
	if !s.gatewayTokenWorks() {
		var token wire.APIToken
		s.run(1, &token, "api-token create demo-gateway --role gateway --application gmail")
		s.save(gatewayTokenFile, token.Token)
	}
	if s.failure == nil {
		s.failure = s.launchGateway()
	}
	s.printStep("a gateway at %s protects an MCP server without Deputy support; see %s", url, s.gateway.path("gateway.yaml"))
}

// gatewayTokenWorks reports whether the cluster still accepts the token of an earlier run.
func (s *story) gatewayTokenWorks() bool {
	token, err := os.ReadFile(s.file(gatewayTokenFile))
	if err != nil {
		return false
	}
	c, err := client.New(client.Options{Addresses: []string{s.nodes[0].url()}, Token: string(token)})
	if err != nil {
		return false
	}
	_, err = c.Application(s.ctx, "gmail")
	return err == nil || identity.CodeOf(err) == identity.CodeForbidden // a node checks the role only of a valid token
}

func (s *story) launchGateway() error {
	g := s.gateway
	dir, err := filepath.Abs(s.dir)
	if err != nil {
		return err
	}
	config := fmt.Appendf(nil, demoGatewayConfig, g.address(publicOffset), g.address(opsOffset), s.nodes[0].url(), s.nodes[1].url(), s.nodes[2].url(),
		filepath.Join(dir, gatewayTokenFile), filepath.Join(dir, g.id, "spool"), mailboxPath, s.tools)
	if err := cmp.Or(os.MkdirAll(g.dir, 0o700), os.WriteFile(g.path("gateway.yaml"), config, 0o600)); err != nil {
		return err
	}
	if err := g.start(s.demo, false); err != nil {
		return err
	}
	return g.awaitStarted(s.ctx)
}

// callTools calls one tool within the session's scope, and one outside it.
func (s *story) callTools(token string) {
	search := s.callTool(token, "search_messages", "invoice", http.StatusOK)
	defer search.close()
	s.printStep("inbox-assistant calls search_messages: %s", search.result())

	draft := s.callTool(token, "create_draft", "I will pay it today.", http.StatusForbidden)
	defer draft.close()
	s.printStep("it calls create_draft and is refused: %s", draft.refusal())
}

// interruptCall kills the agent once its call is running in the tool.
func (s *story) interruptCall(token string) {
	watch := s.callTool(token, "watch_inbox", "", http.StatusOK)
	defer watch.close()
	s.printStep("it calls watch_inbox, which keeps running: %s", watch.progress())
	s.kill()
	s.printStep("the running call has ended: %s", watch.refusal())
}

// showTrail prints the session's records, once the gateway has uploaded the last one.
func (s *story) showTrail(session string) {
	args := []string{"audit", "session", session}
	var records []wire.AuditRecord
	err := s.gateway.await(s.ctx, func() bool {
		records = nil
		s.execute(1, &records, nil, args...)
		return s.failure != nil || slices.ContainsFunc(records, func(r wire.AuditRecord) bool { return r.Kind == "tool" && r.Tool == "watch_inbox" })
	})
	s.failure = cmp.Or(s.failure, err)
	s.printStep("the session's audit trail:")
	for i := range records {
		r := &records[i]
		reason, _, _ := strings.Cut(r.Reason, ";") // a stop's reason repeats the receipt
		s.printLine("    %s  %-6s  %-17s  %s", r.Time.Time().Format("15:04:05.000"), r.Kind, decisionText(r),
			strings.Join(nonEmpty(cmp.Or(r.Tool, whatText(r)), reason), ": "))
	}
	s.record(1, args, "")
}
