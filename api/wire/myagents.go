package wire

import "github.com/deputy-id/deputy/identity"

// MyAgent is an agent that the calling user has delegated to.
type MyAgent struct {
	ID          string          `json:"id"`
	Description string          `json:"description,omitempty"`
	OwnerGroup  string          `json:"owner_group,omitempty"`
	Status      identity.Status `json:"status" doc:"the agent's status for all users"`
	Delegations []Delegation    `json:"delegations" doc:"the active delegations; empty if all have ended"`
	Withdrawn   bool            `json:"withdrawn,omitempty" doc:"true: consent was withdrawn and not given again"`
	Blocked     bool            `json:"blocked,omitempty" doc:"true: an operator stopped the agent for this user, who cannot consent again"`
	Truncated   bool            `json:"truncated,omitempty" doc:"true: the user has too many delegations, so some delegations or agents may be missing"`
}

// ActivityPage lists what agents did for the calling user, newest first.
type ActivityPage struct {
	Records  []Activity  `json:"records" doc:"a page can be short or empty even if more records exist"`
	Complete bool        `json:"complete" doc:"every node responded"`
	Nodes    []AuditNode `json:"nodes" doc:"the nodes that were queried"`
}

// Activity is the part of an audit record that its user may read.
type Activity struct {
	Time        identity.Instant `json:"time"`
	Kind        string           `json:"kind" doc:"mint, exchange, refuse, introspect, evaluate, tool, proxy, approval or revoke"`
	Action      string           `json:"action,omitempty"`
	Agent       string           `json:"agent"`
	Session     string           `json:"session,omitempty"`
	Delegation  string           `json:"delegation,omitempty"`
	Application string           `json:"application,omitempty"`
	Audience    []string         `json:"audience,omitempty"`
	Tool        string           `json:"tool,omitempty"`
	Scope       string           `json:"scope,omitempty"`
	Decision    string           `json:"decision,omitempty" doc:"allowed or denied"`
	Outcome     string           `json:"outcome,omitempty" doc:"success or failure"`
	Reason      string           `json:"reason,omitempty" doc:"the error's code"`
}
