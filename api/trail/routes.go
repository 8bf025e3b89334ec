// Package trail serves the audit trail: queries across all nodes, checkpoints, proofs, and events that services report.
package trail

import (
	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

type handlers struct {
	*api.API
	uploads  api.Quota
	segments segmentTable
}

// Routes is this package's api.Module.
func Routes(frame *api.API) ([]api.Route, error) {
	return (&handlers{API: frame}).routes(), nil
}

func (a *handlers) routes() []api.Route {
	const path = "/api/v1/audit"
	return []api.Route{
		{
			Method: "GET", Path: path, Name: "queryAudit", Kind: api.KindRead, Roles: api.Auditors, Query: append(append([]api.Param{}, auditFilters...), auditWindow...),
			Response: wire.AuditPage{}, Status: 200, Summary: "Read the audit trail of all nodes, by time", Handler: a.queryAudit,
		},
		{
			Method: "POST", Path: path + "/events", Name: "reportEvent", Kind: api.KindMint, Roles: reporters,
			Request: wire.AuditEvent{}, Response: wire.AuditReceipt{}, Status: 201,
			Summary: "Report a tool call and its outcome, with an application's credentials or an API token", Handler: a.reportEvent,
		},
		{
			Method: "POST", Path: "/api/v1/calls/records", Name: "uploadCallRecords", Kind: api.KindRead, Roles: []identity.Role{identity.RoleGateway},
			Request: []byte{}, Media: api.MediaBinary, Response: wire.CallRecordsReceipt{}, Status: 200,
			Summary: "Add a batch from a gateway's spool to the audit trail", Handler: a.uploadCalls,
		},
		{
			Method: "GET", Path: path + "/checkpoints", Name: "listAuditCheckpoints", Kind: api.KindRead, Roles: api.Auditors,
			Response: wire.AuditCheckpoints{}, Status: 200, Summary: "List the signed checkpoints of all nodes' logs, and the keys that verify them", Handler: a.auditCheckpoints,
		},
		{
			Method: "GET", Path: path + "/proof", Name: "proveAudit", Kind: api.KindRead, Roles: api.Auditors,
			Query:    []api.Param{{Name: "node", Doc: "the node that wrote the record", Type: "string"}, {Name: "sequence", Doc: "the record's sequence number", Type: "integer"}},
			Response: wire.AuditProof{}, Status: 200, Summary: "Get a proof that a record is in a node's log; the node's public key verifies it", Handler: a.proveAudit,
		},
		{
			Method: "GET", Path: path + "/sinks", Name: "listAuditSinks", Kind: api.KindRead, Roles: api.Watchers,
			Response: wire.AuditSinks{}, Status: 200, Summary: "Get the delivery progress of each node's sinks", Handler: a.auditSinks,
		},
		{
			Method: "GET", Path: "/api/v1/sessions/{id}/audit", Name: "getSessionAudit", Kind: api.KindRead, Roles: api.Auditors, Query: api.Paging,
			Response: wire.AuditPage{}, Status: 200, Summary: "List a session's records, oldest first", Handler: a.sessionAudit,
		},
		{
			Method: "GET", Path: "/api/v1/me/activity", Name: "listMyActivity", Kind: api.KindRead, User: true, Since: 2,
			Query:    append([]api.Param{{Name: "agent", Doc: "only this agent and its sub-agents", Type: "string"}}, api.Paging...),
			Response: wire.ActivityPage{}, Status: 200, Summary: "List what agents did for me, newest first", Handler: a.myActivity,
		},
	}
}

// reporters may say what came of a tool call, beside applications by their own credentials.
var reporters = []identity.Role{identity.RoleRuntime, identity.RoleOperator}

// auditFilters are the members of a record that a question may name.
var auditFilters = []api.Param{
	{Name: "agent", Doc: "the acting agent, or any agent of the chain", Type: "string"},
	{Name: "principal", Doc: "the person; autonomous for runs without a user", Type: "string"},
	{Name: "session", Doc: "only records of this session", Type: "string"},
	{Name: "kind", Doc: "kinds of records, separated by commas; by default all except segment and checkpoint", Type: "string"},
	{Name: "tool", Doc: "only calls of this tool", Type: "string"},
	{Name: "decision", Doc: "allowed or denied", Type: "string"},
	{Name: "outcome", Doc: "success or failure", Type: "string"},
	{Name: "policy", Doc: "the policy that decided, or would have", Type: "string"},
	{Name: "delegation", Doc: "the delegation that the decision used", Type: "string"},
	{Name: "approval", Doc: "the approval that was requested, decided or used", Type: "string"},
	{Name: "credential", Doc: "the caller's credential", Type: "string"},
	{Name: "application", Doc: "the application that asked or reported", Type: "string"},
	{Name: "target", Doc: "what was acted on, such as agents/inbox-assistant; of hops, the session that they started from", Type: "string"},
	{Name: "source_ip", Doc: "address of the caller", Type: "string"},
	{Name: "request_id", Doc: "only records of this request", Type: "string"},
	{Name: "trace_id", Doc: "only records of this trace", Type: "string"},
}

// auditWindow are the rest of a question's parameters.
var auditWindow = append([]api.Param{
	{Name: "from", Doc: "RFC 3339: not before this time", Type: "string"},
	{Name: "to", Doc: "RFC 3339: before this time", Type: "string"},
	{Name: "order", Doc: "newest, the default, or oldest first", Type: "string"},
}, api.Paging...)
