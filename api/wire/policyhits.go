package wire

import "github.com/deputy-id/deputy/identity"

// PolicyHits are what a policy has denied, or would have, at all nodes since each of them was started.
type PolicyHits struct {
	PolicyID  string      `json:"policy_id"`
	Denied    uint64      `json:"denied" doc:"requests that the policy denied, alone or together with a built-in rule"`
	Monitored uint64      `json:"monitored" doc:"requests that it would have denied if it were enforced"`
	Agents    []AgentHits `json:"agents" doc:"sorted by hits, highest first"`
	Others    Hits        `json:"others" doc:"hits of unlisted agents; each node tracks a limited number"`
	Complete  bool        `json:"complete" doc:"every node responded"`
	Nodes     []HitsNode  `json:"nodes" doc:"the nodes that were queried"`
}

// PolicyHitsList are the hits of all policies that have any.
type PolicyHitsList struct {
	Policies []PolicySummary `json:"policies" doc:"sorted by id"`
	Complete bool            `json:"complete" doc:"every node responded"`
	Nodes    []HitsNode      `json:"nodes" doc:"the nodes that were queried"`
}

// PolicySummary is one policy in the list of hits.
type PolicySummary struct {
	PolicyID string              `json:"policy_id"`
	Mode     identity.PolicyMode `json:"mode,omitempty" doc:"the current mode; absent if the policy was deleted"`
	Agents   int64               `json:"agents" doc:"how many agents are listed"`
	Hits
}

// Hits are numbers of requests.
type Hits struct {
	Denied    uint64 `json:"denied"`
	Monitored uint64 `json:"monitored"`
}

// AgentHits are the hits of one agent.
type AgentHits struct {
	AgentID string           `json:"agent_id"`
	LastAt  identity.Instant `json:"last_at"`
	Hits
	Scopes      []ScopeHits `json:"scopes" doc:"hits by requested scope; a request counts once for each of its scopes"`
	OtherScopes Hits        `json:"other_scopes" doc:"hits of unlisted scopes"`
}

// ScopeHits are the hits of one scope of an agent.
type ScopeHits struct {
	Scope string `json:"scope"`
	Hits
}

// HitsNode is one node's part in the hits.
type HitsNode struct {
	ID      string           `json:"id"`
	Replied bool             `json:"replied"`
	Error   string           `json:"error,omitempty" doc:"why its hits are not known"`
	Since   identity.Instant `json:"since,omitempty" doc:"when the node started counting"`
}
