package main

import (
	"cmp"
	"errors"
	"net/http"
	"os"
	"regexp"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

const demoApprovalPolicy = `@description("A person reads each draft first")
@approval("required")
forbid (principal == Agent::"inbox-assistant", action == Action::"CallTool", resource == Tool::"create_draft")
unless { context.approval };
`

// approveCall approves one exact call, and leaves its repetition pending for the page.
func (s *story) approveCall() {
	if !s.gateway.running() {
		return
	}
	file := s.file("drafts-need-approval.cedar")
	s.failure = os.WriteFile(file, []byte(demoApprovalPolicy), 0o600)
	s.run(1, nil, "policy put drafts-need-approval -f", file)
	if s.failure == nil { // the fence waits until the gateway knows the policy
		_, s.failure = s.nodes[0].client.SetPolicyMode(s.ctx, "drafts-need-approval", identity.PolicyEnforce, client.Fenced(readyTimeout))
	}
	var session wire.Session
	s.run(1, &session, "session create --agent inbox-assistant --principal user@company.com --scope gmail.draft --reason", "answer the invoice")
	draft := func() string {
		call := s.callTool(session.AccessToken, "create_draft", "I will pay it today.", http.StatusOK)
		defer call.close()
		return call.result()
	}

	first := s.approvalIn(draft())
	s.printStep("a policy now requires approval of each draft; inbox-assistant calls create_draft and must wait for %s", first.ID)
	s.printLine("    the approver sees the whole call: %s", first.Arguments)
	s.execute(1, nil, nil, "approval", "approve", first.ID)
	s.printStep("an admin approves it, and the agent repeats the call: %s", draft())
	s.printLine("    %s", s.approvalIn(first.ID).Explanation)

	second := s.approvalIn(draft())
	s.printStep("the same call again needs a new approval. Open this page as approver@example.com to decide:")
	s.printLine("    %s", second.URL)
	s.record(1, []string{"approval", "get", second.ID}, "")
}

// approvalIn reads the approval that a text names.
func (s *story) approvalIn(text string) (approval wire.Approval) {
	id := regexp.MustCompile(identity.PrefixApproval + `\w+`).FindString(text)
	if id == "" {
		s.failure = cmp.Or(s.failure, errors.New("create_draft did not wait for an approval: "+text))
	}
	for _, n := range s.nodes { // the gateway may have asked any of them
		_, _ = n.client.Approval(s.ctx, id)
		s.nodes[0].client.Observe(n.client.Index())
	}
	s.execute(1, &approval, nil, "approval", "get", id)
	return approval
}
