package guard

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// Codes that only a gateway returns. All but the first are also the reasons in outcome records.
const (
	CodeUnknownTool     identity.Code = "unknown-tool"
	CodeStopped         identity.Code = "stopped"
	CodeLeaseLost       identity.Code = "lease-lost"
	CodeExpired         identity.Code = "expired"
	CodeTimeout         identity.Code = "timeout"
	CodeShutdown        identity.Code = "shutdown"
	CodeAgentLeft       identity.Code = "agent-left"
	CodeToolUnreachable identity.Code = "tool-unreachable"
	CodeToolError       identity.Code = "tool-error"
)

// HeaderRefusal contains the code in the gateway's own responses, which distinguishes them from those of a tool.
const HeaderRefusal = "X-Deputy-Refusal"

// Refusal explains to an agent why its call was not admitted, or why it ended early.
type Refusal struct {
	Status    int
	Code      identity.Code
	Message   string
	Challenge string // the WWW-Authenticate header, if another token would help
	CallID    string
	// Decision is set if a node has refused the call for a reason that neither a new token nor a scope removes.
	Decision *wire.GatewayDecision
}

// Refuse makes a Refusal.
func Refuse(status int, code identity.Code, format string, args ...any) *Refusal {
	message, _ := identity.Redact(fmt.Sprintf(format, args...))
	return &Refusal{Status: status, Code: code, Message: message}
}

// Invalid refuses a malformed request.
func Invalid(format string, args ...any) *Refusal {
	return Refuse(http.StatusBadRequest, identity.CodeInvalid, format, args...)
}

// unavailable refuses a call that has not reached the tool, so a retry is safe.
func unavailable(code identity.Code, cause string) *Refusal {
	return Refuse(http.StatusServiceUnavailable, code, "%s; the tool was not called, so retry shortly", cause)
}

func (r *Refusal) Error() string { return r.Message }

// Problem returns the refusal as a problem document (RFC 9457).
func (r *Refusal) Problem() []byte {
	problem := wire.Problem{Type: wire.ProblemType + string(r.Code), Title: http.StatusText(r.Status), Status: r.Status, Detail: r.Message, Instance: r.CallID}
	if r.Decision != nil {
		problem.PolicyID, problem.ApprovalID, problem.ApprovalURL = r.Decision.PolicyID, r.Decision.Approval, r.Decision.ApprovalURL
	}
	text, _ := json.Marshal(problem) // strings and numbers cannot fail
	return append(text, '\n')
}

// SetHeaders sets the headers that do not depend on the format of the body.
func (r *Refusal) SetHeaders(h http.Header) {
	h.Set("Cache-Control", "no-store")
	h.Set(HeaderRefusal, string(r.Code))
	if r.Challenge != "" {
		h.Set("WWW-Authenticate", r.Challenge)
	}
	if r.CallID != "" {
		h.Set(wire.HeaderRequestID, r.CallID)
	}
	if r.Status == http.StatusServiceUnavailable || r.Status == http.StatusTooManyRequests {
		h.Set("Retry-After", "1")
	}
}

// Write responds with the problem document.
func (r *Refusal) Write(w http.ResponseWriter) {
	body := r.Problem()
	r.SetHeaders(w.Header())
	w.Header().Set("Content-Type", wire.ContentTypeProblem)
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(r.Status)
	_, _ = w.Write(body) // the agent may have left
}
