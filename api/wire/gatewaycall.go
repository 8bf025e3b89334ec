package wire

import (
	"encoding/json"

	"github.com/deputy-id/deputy/identity"
)

// MaxCallArguments bounds GatewayCall.Arguments, in bytes.
const MaxCallArguments = 1 << 20

// MaxCallBytes bounds a whole GatewayCall as JSON.
const MaxCallBytes = 2 << 20

// CallDecisionsPath is the route that takes a GatewayCall.
const CallDecisionsPath = "/api/v1/calls/decisions"

// GatewayCall asks a node to decide one call, and to record the decision.
type GatewayCall struct {
	ID            string `json:"id" doc:"unique per call; it becomes the request id of the call's records"`
	Gateway       string `json:"gateway" doc:"the gateway's name"`
	Token         string `json:"token" doc:"the session's token"`
	Application   string `json:"application"`
	Tool          string `json:"tool"`
	RequiredScope string `json:"required_scope,omitempty"`
	SourceIP      string `json:"source_ip,omitempty" doc:"the agent's address"`
	Traceparent   string `json:"traceparent,omitempty"`
	ReportOnly    bool   `json:"report_only,omitempty" doc:"true: scopes, arguments and policies refuse nothing, and no approval is requested; a stop still refuses"`
	CallContent
}

// CallContent is everything that a call passes to its tool.
type CallContent struct {
	Target     string          `json:"target,omitempty" doc:"of an HTTP call: the method, path and query"`
	Arguments  json.RawMessage `json:"arguments,omitempty" doc:"an object: the arguments of an MCP call, or the JSON body of an HTTP call; at most 1 MiB"`
	Parameters []CallParameter `json:"parameters,omitempty" doc:"of an HTTP call: the values in its path, query and form"`
	OpaqueHash string          `json:"opaque_hash,omitempty" doc:"SHA-256 in hexadecimal of content that fits neither arguments nor parameters"`
	Upload     bool            `json:"upload,omitempty" doc:"true: the hashed content is an HTTP body whose media type has no named fields"`

	// Only approvals cover the following fields.
	Body   string          `json:"body,omitempty" doc:"the hashed content, if it is a short text"`
	Extra  json.RawMessage `json:"extra,omitempty" doc:"an object: the headers of an HTTP call, or the further parameters of an MCP call"`
	Hidden string          `json:"hidden,omitempty" doc:"name and size of content that an approver could not read; such a call cannot be approved"`
}

// CallParameter is an argument that arrived as text.
type CallParameter struct {
	Name     string                    `json:"name"`
	Value    string                    `json:"value"`
	Location identity.ArgumentLocation `json:"location" doc:"path, query or form"`
}

// GatewayDecision is a recorded decision on a call.
type GatewayDecision struct {
	Allowed     bool          `json:"allowed"`
	Code        identity.Code `json:"code,omitempty" doc:"the rule that refuses; for an allowed call in report-only mode, the rule that would refuse"`
	Message     string        `json:"message,omitempty" doc:"the reason, for the agent"`
	Stopped     bool          `json:"stopped,omitempty" doc:"true: the token is invalid, expired or revoked"`
	PolicyID    string        `json:"policy_id,omitempty"`
	Approval    string        `json:"approval,omitempty" doc:"the approval that the call waits for, or has used"`
	ApprovalURL string        `json:"approval_url,omitempty" doc:"the page of that approval"`
	Record      *AuditReceipt `json:"record,omitempty" doc:"the decision's record"`
}
