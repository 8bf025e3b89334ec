package wire

import (
	"encoding/json"

	"github.com/deputy-id/deputy/identity"
)

// MaxEvaluations bounds the evaluations of one POST /access/v1/evaluations.
const MaxEvaluations = 100

// The semantics of several evaluations (AuthZEN Authorization API 1.0, Access Evaluations API).
const (
	EvaluateAll         = "execute_all"
	DenyOnFirstDeny     = "deny_on_first_deny"
	PermitOnFirstPermit = "permit_on_first_permit"
)

// AccessSubject is who wants to do something.
type AccessSubject struct {
	Type       string          `json:"type" doc:"session or token: id is a session's token; agent: id names an agent, evaluated with the session that it would get; identity: id is the sub of a token whose client_id is context.agent, as sent by MCP gateways (COAZ)"`
	ID         string          `json:"id"`
	Properties json.RawMessage `json:"properties,omitempty" doc:"for an agent: principal, the user it acts for; absent: an autonomous run"`
}

// AccessAction is what they want to do.
type AccessAction struct {
	Name       string          `json:"name" doc:"CallTool, or session to ask for a session at an application; at an application any other name is the tool that is called; for an identity: the MCP method"`
	Properties json.RawMessage `json:"properties,omitempty" doc:"ignored"`
}

// AccessResource is what they want to do it to.
type AccessResource struct {
	Type       string          `json:"type" doc:"tool: id is the tool's name; application: id is its id or audience URI; for an identity also mcp_server, the same as application, resource, prompt and task"`
	ID         string          `json:"id"`
	Properties json.RawMessage `json:"properties,omitempty" doc:"application: the tool's application, if it is not the caller; required_scope; arguments_hash: SHA-256 in hexadecimal; arguments: the hashed text, shown to the approver"`
}

// AccessEvaluation asks whether something may be done (AuthZEN Authorization API 1.0).
type AccessEvaluation struct {
	Subject  AccessSubject   `json:"subject"`
	Action   AccessAction    `json:"action"`
	Resource AccessResource  `json:"resource"`
	Context  json.RawMessage `json:"context,omitempty" doc:"source_ip: the agent's address as the caller sees it, if known; approval: {id}, consumed only if it changes the decision; other members are ignored"`
}

// AccessEvaluationItem is one of several evaluations; what it leaves out is taken from the whole request.
type AccessEvaluationItem struct {
	Subject  *AccessSubject  `json:"subject,omitempty"`
	Action   *AccessAction   `json:"action,omitempty"`
	Resource *AccessResource `json:"resource,omitempty"`
	Context  json.RawMessage `json:"context,omitempty"`
}

// AccessEvaluations asks several things at once, or one where it has no evaluations.
type AccessEvaluations struct {
	AccessEvaluationItem
	Evaluations []AccessEvaluationItem `json:"evaluations,omitempty" doc:"at most 100"`
	Options     json.RawMessage        `json:"options,omitempty" doc:"evaluations_semantic: execute_all, the default, deny_on_first_deny or permit_on_first_permit"`
}

// AccessDecision is the answer to one evaluation.
type AccessDecision struct {
	Decision bool             `json:"decision"`
	Context  *DecisionContext `json:"context,omitempty"`
}

// AccessDecisions is the answer to several evaluations, in their order, or to one.
type AccessDecisions struct {
	Decision    *bool            `json:"decision,omitempty" doc:"present if the request had no evaluations"`
	Context     *DecisionContext `json:"context,omitempty"`
	Evaluations []AccessDecision `json:"evaluations,omitempty" doc:"can be fewer than requested, depending on evaluations_semantic"`
}

// DecisionContext says why.
type DecisionContext struct {
	EvaluationID     string            `json:"evaluation_id,omitempty" doc:"the request id of this evaluation; present with access_request"`
	Code             identity.Code     `json:"code,omitempty" doc:"the rule that refuses"`
	PolicyID         string            `json:"policy_id,omitempty" doc:"the policy that refuses, or agrees with the refusal"`
	ReasonUser       map[string]string `json:"reason_user,omitempty" doc:"messages by HTTP status"`
	ReasonAdmin      map[string]string `json:"reason_admin,omitempty" doc:"messages by HTTP status"`
	ApprovalRequired bool              `json:"approval_required,omitempty" doc:"a human's approval would lift the refusal"`
	AccessRequest    *AccessRequest    `json:"access_request,omitempty" doc:"the approval requested for this call; the call is still denied"`
	Approval         *DecisionApproval `json:"approval,omitempty" doc:"the approval that was consumed for this call"`
	Monitored        []string          `json:"monitored,omitempty" doc:"policies that would have denied it if they were enforced"`
	Error            *DecisionError    `json:"error,omitempty" doc:"why this evaluation could not be made"`
}

// AccessRequest is an approval of a tool call that was asked for, by the names of AuthZEN's Access Request and Approval
// profile. Nothing has to be submitted any more.
type AccessRequest struct {
	Reason    string           `json:"reason" doc:"approval-required"`
	Template  string           `json:"template,omitempty" doc:"the policy that requires an approval"`
	ExpiresAt identity.Instant `json:"expires_at"`
	Task      AccessTask       `json:"task"`
}

// AccessTask is where the answer is to be had.
type AccessTask struct {
	ID             string                  `json:"id" doc:"the approval's id; send it as context.approval.id once it is approved"`
	Status         identity.ApprovalStatus `json:"status" doc:"pending, or approved if an approval exists but the request did not name it"`
	StatusEndpoint string                  `json:"status_endpoint" doc:"URL of the approval; ?wait_seconds= waits for the decision"`
	URL            string                  `json:"url,omitempty" doc:"the page on which a person decides"`
	ExpiresAt      identity.Instant        `json:"expires_at"`
}

// DecisionApproval names an approval of the very call that is asked about.
type DecisionApproval struct {
	ID string `json:"id"`
}

// DecisionError is an evaluation that makes no sense.
type DecisionError struct {
	Status  int64  `json:"status"`
	Message string `json:"message"`
}

// DecisionPoint is the metadata of the policy decision point (AuthZEN Authorization API 1.0).
type DecisionPoint struct {
	PolicyDecisionPoint       string `json:"policy_decision_point"`
	AccessEvaluationEndpoint  string `json:"access_evaluation_endpoint"`
	AccessEvaluationsEndpoint string `json:"access_evaluations_endpoint"`
}
