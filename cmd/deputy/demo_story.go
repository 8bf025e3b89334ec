package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/privatefile"
)

// story runs the demo's example as deputy commands and prints them, so the printed commands are known to work.
// After the first failure, its methods do nothing.
type story struct {
	*demo
	ctx      context.Context
	step     int
	commands []string // run, but not printed yet
	failure  error
}

func (d *demo) runExample(ctx context.Context) error {
	s := &story{demo: d, ctx: ctx}
	for _, chapter := range []func(){s.setUp, s.revokeSession, s.startGateway, s.killAgent, s.approveCall, s.registerHelper} {
		chapter()
		if s.failure != nil {
			return fmt.Errorf("the example failed after step %d: %w", s.step, s.failure)
		}
		fmt.Fprintf(d.out, "\n%s\n", strings.Join(s.commands, ""))
		s.commands = nil
	}
	fmt.Fprintf(d.out, `The cluster stays up. Continue in another terminal, with the commands above or with these:

  . %[1]s
  %[2]s cluster status
  %[2]s agent list
  %[2]s session create --agent support-triage-agent
  %[2]s delegation list --principal user@company.com
  curl -X POST %[3]s/api/v1/sessions -H "Authorization: SSWS $%[4]s" \
    -H "Content-Type: application/json" -d '{"agent_id": "support-triage-agent"}'

Logs are in %[5]s, metrics at http://%[6]s/metrics.
`, shellWord(filepath.Join(d.dir, "env")), shellWord(os.Args[0]), d.nodes[0].url(), envToken, filepath.Join(d.dir, "*", "log"), d.nodes[0].address(opsOffset))
	if d.gateway.running() {
		fmt.Fprintf(d.out, "\nOpen %s in a browser: pick a name, let an agent read your mail, and take it back.\n", d.helper.url())
		fmt.Fprintf(d.out, "The console is at %s/console (sign in as admin@example.com).\n\n", d.nodes[0].url())
	}
	fmt.Fprintln(d.out, "Ctrl-C stops the nodes and the gateway. The next run uses the same data.")
	return nil
}

// setUp creates the agents and applications. It also undoes changes from an earlier run that would break the example.
func (s *story) setUp() {
	s.create(1, "agent support-triage-agent", "Classifies Zendesk tickets and assigns to queues",
		"--owner-group ai-engineering --scope zendesk.tickets.read,zendesk.tickets.assign")
	s.activate("agent", "support-triage-agent")
	s.create(1, "agent inbox-assistant", "Reviews an inbox and drafts replies",
		"--owner-group productivity --type user-delegated --scope gmail.read,gmail.draft --max-session 4h")
	s.activate("agent", "inbox-assistant")
	s.activate("principal", "user@company.com")
	s.create(2, "application zendesk", "Tickets of the support team",
		"--audience https://company.zendesk.com --scope zendesk.tickets.read,zendesk.tickets.assign")
	s.create(2, "application gmail", "Mailboxes of the company", "--audience https://gmail.googleapis.com --scope gmail.read,gmail.draft")
	s.run(2, nil, "agent assign support-triage-agent zendesk")
	s.run(2, nil, "agent assign inbox-assistant gmail")
	s.ensureSecret("zendesk")
	s.ensureSecret("gmail")
}

// revokeSession mints an autonomous session at one node, checks it at the second and revokes it at the third.
func (s *story) revokeSession() {
	var session wire.Session
	s.run(1, &session, "session create --agent support-triage-agent --scope zendesk.tickets.read,zendesk.tickets.assign --reason", "scheduled run")
	s.save("zendesk.token", session.AccessToken)
	s.printStep("session %s is minted at n1 for support-triage-agent (autonomous)", session.SessionID)
	s.printLine("    scope %q, for %s", session.Scope, secondsText(session.ExpiresIn))
	claims := s.introspect(2, "zendesk", true)
	s.printStep("introspected at n2 by zendesk: active, sub=%s scope=%q", claims.Subject, claims.Scope)

	var revocation wire.Revocation
	s.run(3, &revocation, "session end "+session.SessionID+" --wait fenced --reason demo")
	s.printStep("revoked at n3: %s", fenceLine(&revocation.Stop))
	s.checkInactive("zendesk")
}

// killAgent starts a session for a user, and kills its agent during a tool call. An admin's request creates the delegation.
func (s *story) killAgent() {
	var session wire.Session
	s.run(1, &session, "session create --agent inbox-assistant --principal user@company.com --scope gmail.read --duration 4h --reason",
		"summarize the inbox")
	s.save("gmail.token", session.AccessToken)
	s.printStep("session %s is minted at n1 for inbox-assistant on behalf of user@company.com", session.SessionID)
	s.printLine("    scope %q, for %s, under delegation %s", session.Scope, secondsText(session.ExpiresIn), session.DelegationID)
	claims := s.introspect(3, "gmail", true)
	s.printStep("introspected at n3 by gmail: active, sub=%s act=%s scope=%q", claims.Subject, actors(claims.Actor), claims.Scope)

	guarded := s.gateway.running()
	if guarded {
		s.callTools(session.AccessToken)
		s.interruptCall(session.AccessToken)
	} else {
		s.kill()
	}
	s.checkInactive("gmail")
	if guarded {
		s.showTrail(session.SessionID)
	}
	s.run(2, nil, "agent activate inbox-assistant")
	s.printLine("    inbox-assistant is activated again: it can start new sessions, and its old tokens stay revoked")
}

func (s *story) kill() {
	var kill wire.Kill
	s.run(2, &kill, "agent kill inbox-assistant --reason demo")
	s.printStep("agent inbox-assistant is killed at n2: %s", fenceLine(&kill.Stop))
	if kill.Receipt != nil {
		fence, calls, _ := strings.Cut(kill.Receipt.Summary, ". ")
		s.printLine("    receipt: %s.", fence)
		s.printLine("             %s", calls)
	}
}

// create creates an object, such as "agent inbox-assistant", unless it exists.
func (s *story) create(node int, object, description, flags string) {
	noun, name, _ := strings.Cut(object, " ")
	s.run(node, nil, noun+" create "+name+" "+flags+" --description", description)
	if s.tolerate(identity.CodeAlreadyExists) {
		s.printStep("%s exists from an earlier run", object)
		return
	}
	s.printStep("%s is created at n%d", object, node)
}

// activate activates an agent or a principal that exists and is not active.
func (s *story) activate(noun, id string) {
	var object struct {
		Status identity.Status `json:"status"`
	}
	s.execute(1, &object, nil, noun, "get", id)
	if !s.tolerate(identity.CodeNotFound) && object.Status != identity.StatusActive {
		s.run(1, nil, noun+" activate "+id)
		s.printLine("    %s was %s in an earlier run and is active again", id, object.Status)
	}
}

// ensureSecret saves a new secret of the application, unless the saved one still works.
func (s *story) ensureSecret(application string) {
	if secret, err := os.ReadFile(s.file(application + ".secret")); err == nil {
		if _, err := s.nodes[1].client.Introspect(s.ctx, client.Credentials{ID: application, Secret: string(secret)}, "probe"); err == nil {
			return
		}
	}
	var existing []wire.Credential
	s.execute(2, &existing, nil, "application", "credential", "list", application)
	if len(existing) >= identity.MaxCredentials {
		oldest := slices.MinFunc(existing, func(a, b wire.Credential) int { return cmp.Compare(a.CreatedAt, b.CreatedAt) })
		s.run(2, nil, "application credential revoke "+application+" "+oldest.ID+" --reason demo")
	}
	var created wire.NewCredential
	s.run(2, &created, "application credential create "+application)
	s.save(application+".secret", created.Secret)
}

// introspect checks the application's saved token at a node. The example fails if the result is not the expected one.
func (s *story) introspect(node int, application string, active bool) (result wire.Introspection) {
	args := []string{"token", "introspect", "-", "--client-id", application, "--client-secret-file", s.file(application + ".secret")}
	token, err := os.ReadFile(s.file(application + ".token"))
	s.failure = cmp.Or(s.failure, err)
	s.execute(node, &result, token, args...)
	if s.failure == nil && result.Active != active {
		s.failure = fmt.Errorf("n%d returned active=%t, expected %t", node, result.Active, active)
	}
	if active { // the later checks repeat this command
		s.record(node, args, " < "+shellWord(s.file(application+".token")))
	}
	return result
}

// checkInactive asks each node only once: after a fence, no node may accept the token.
func (s *story) checkInactive(application string) {
	for node := 1; node <= demoNodes; node++ {
		s.introspect(node, application, false)
	}
	s.printStep("introspected at n1, n2 and n3: inactive")
}

// run executes and records a command. Its arguments are the words of line, and then texts that may contain spaces.
func (s *story) run(node int, result any, line string, texts ...string) {
	args := append(strings.Fields(line), texts...)
	s.execute(node, result, nil, args...)
	s.record(node, args, "")
	// Later commands must see this write at every node. Revocations are left out, so that the example tests the fence.
	switch result.(type) {
	case *wire.Revocation, *wire.Kill:
	default:
		for _, n := range s.nodes {
			n.client.Observe(s.nodes[node-1].client.Index())
		}
	}
}

// execute runs a deputy command at one node, in this process. It decodes the output into result unless that is nil.
func (s *story) execute(node int, result any, stdin []byte, args ...string) {
	if s.failure != nil {
		return
	}
	var out bytes.Buffer
	a := &app{in: bytes.NewReader(stdin), out: &out, err: io.Discard, now: s.now, connected: s.nodes[node-1].client}
	s.failure = a.execute(s.ctx, append([]string{"--output=json"}, args...))
	if s.failure == nil && result != nil {
		s.failure = json.Unmarshal(out.Bytes(), result)
	}
}

// tolerate clears the failure if it has this code, and reports whether it did.
func (s *story) tolerate(code identity.Code) bool {
	if identity.CodeOf(s.failure) != code {
		return false
	}
	s.failure = nil
	return true
}

func (s *story) record(node int, args []string, redirect string) {
	line := "    $ " + shellWord(os.Args[0])
	for _, arg := range args {
		line += " " + shellWord(arg)
	}
	s.commands = append(s.commands, line+" --addr "+s.nodes[node-1].address(publicOffset)+redirect+"\n")
}

// save writes the secret that the last command returned to a private file, so that it never appears on the screen.
func (s *story) save(name, secret string) {
	if s.failure == nil {
		s.failure = privatefile.Replace(s.file(name), []byte(secret))
		s.commands = append(s.commands, fmt.Sprintf("      # the demo saved the %s in %s\n", filepath.Ext(name)[1:], s.file(name)))
	}
}

func (s *story) file(name string) string { return filepath.Join(s.dir, name) }

func (s *story) printStep(format string, args ...any) {
	if s.failure == nil {
		s.step++
		s.printLine("%2d  %s", s.step, fmt.Sprintf(format, args...))
	}
}

func (s *story) printLine(format string, args ...any) {
	if s.failure == nil {
		fmt.Fprintln(s.out, printable(fmt.Sprintf(format, args...)))
	}
}

// shellWord quotes a word for a POSIX shell if it needs quotes.
func shellWord(word string) string {
	if !strings.ContainsAny(word, " \t\n'\"\\$`&|;<>()[]{}*?!#~") {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
