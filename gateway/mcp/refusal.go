package mcp

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"

	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/identity"
)

// Error codes of JSON-RPC and MCP. Other refusals use their HTTP status, because MCP reserves the range for server errors.
const (
	codeParse          = -32700
	codeInvalidRequest = -32600
	codeNoMethod       = -32601
	codeInvalidParams  = -32602
	codeHeaderMismatch = -32020
	codeVersion        = -32022
	codeOpenURL        = -32042 // only in 2025-11-25
	codeNoResource     = -32002 // before 2026-07-28
)

// Refusal is a refusal in MCP's terms.
type Refusal struct {
	*guard.Refusal
	rpcCode   int    // 0: the HTTP status
	requested string // an unsupported revision
}

// Refused wraps a refusal that has no error code in MCP.
func Refused(r *guard.Refusal) *Refusal { return &Refusal{Refusal: r} }

func invalidParams(format string, args ...any) *Refusal {
	return &Refusal{Refusal: guard.Invalid(format, args...), rpcCode: codeInvalidParams}
}

func mismatch(header string) *Refusal {
	refusal := guard.Invalid("Header mismatch: %.128s is missing, repeated, unexpected or different from the body; send the body's value once", header)
	return &Refusal{Refusal: refusal, rpcCode: codeHeaderMismatch}
}

// unknown responds like a server that lacks the thing. The status is 200, because clients take a 404 for the end of their session.
func unknown(what, name string) *Refusal {
	return &Refusal{Refusal: guard.Refuse(http.StatusOK, guard.CodeUnknownTool, "Unknown %s: %.256s", what, name), rpcCode: codeInvalidParams}
}

// notAdmitted translates the guard's refusal of a message.
func notAdmitted(m *Message, missing need, r *guard.Refusal) *Refusal {
	if r.Code != guard.CodeUnknownTool {
		return Refused(r)
	}
	refusal := unknown(missing.kind, missing.name)
	refusal.CallID = r.CallID
	switch {
	case missing.kind == kindMethod && m.modern():
		refusal.rpcCode, refusal.Status = codeNoMethod, http.StatusNotFound
	case missing.kind == kindMethod:
		refusal.rpcCode = codeNoMethod
	case missing.kind == kindResource && !m.modern():
		refusal.rpcCode = codeNoResource
	}
	return refusal
}

// details let programs act on a refusal.
type details struct {
	Code        identity.Code `json:"code"`
	CallID      string        `json:"call_id,omitempty"`
	PolicyID    string        `json:"policy_id,omitempty"`
	Approval    string        `json:"approval_id,omitempty"`
	ApprovalURL string        `json:"approval_url,omitempty"`
	Supported   []string      `json:"supported,omitempty"`
	Requested   string        `json:"requested,omitempty"`
}

func (r *Refusal) describe() (text, data []byte) {
	message, d := r.Message, details{Code: r.Code, CallID: r.CallID, Requested: r.requested}
	if r.requested != "" {
		d.Supported = []string{revision, "2025-11-25", "2025-06-18", "2025-03-26"}
	}
	if r.Decision != nil {
		d.PolicyID, d.Approval, d.ApprovalURL = r.Decision.PolicyID, r.Decision.Approval, r.Decision.ApprovalURL
	}
	switch {
	case r.Pending() != "":
		message = "Approval " + d.Approval + " is pending: " + message + ". The tool was not called. Show the user this link: " + d.ApprovalURL +
			" Once it is approved, call again with the same arguments."
	case d.PolicyID != "":
		message = "Refused by policy " + d.PolicyID + ": " + message
	}
	data, _ = json.Marshal(d) // strings cannot fail
	return quote(message), data
}

// Response returns the JSON-RPC response to m, for every transport.
func (r *Refusal) Response(m *Message) []byte {
	text, data := r.describe()
	id := ID("null")
	if m.IsRequest() {
		id = m.ID
	}
	if response := r.elicit(m, text, data); response != nil {
		return response
	}
	if r.Decision == nil || m.Method != "tools/call" {
		return fmt.Appendf(nil, `{"jsonrpc":"2.0","id":%s,"error":{"code":%d,"message":%s,"data":%s}}`, id, cmp.Or(r.rpcCode, r.Status), text, data)
	}
	// Clients show a result to the model, which can then try something else.
	resultType := ""
	if m.modern() {
		resultType = `"resultType":"complete",`
	}
	return fmt.Appendf(nil, `{"jsonrpc":"2.0","id":%s,"result":{%s"isError":true,"content":[{"type":"text","text":%s}],"_meta":{"deputy/refusal":%s}}}`,
		id, resultType, text, data)
}

// notification explains the end of a stream that has no request.
func (r *Refusal) notification() []byte {
	text, data := r.describe()
	return fmt.Appendf(nil, `{"jsonrpc":"2.0","method":"notifications/message","params":{"level":"error","logger":"deputy","data":%s,"_meta":{"deputy/refusal":%s}}}`, text, data)
}

// write responds over HTTP.
func (r *Refusal) write(w http.ResponseWriter, m *Message) {
	body, status := append(r.Response(m), '\n'), r.Status
	// A 403 would make the client request a new token and repeat the call.
	if status == http.StatusForbidden && r.Challenge == "" && m.IsRequest() {
		status = http.StatusOK
	}
	r.SetHeaders(w.Header())
	w.Header().Set("Content-Type", typeJSON)
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(status)
	_, _ = w.Write(body) // the agent may have left
}
