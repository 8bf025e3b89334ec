package console

import (
	"context"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

// partyPage has the tabs that agents and people share. Exactly one id is set.
type partyPage struct {
	AgentID, PrincipalID string

	Tab     string
	Tabs    []web.Link
	Next    string
	Partial bool

	Delegations   []wire.Delegation
	Blocks        []wire.ConsentWithdrawal
	BlocksPartial bool
	Sessions      []wire.SessionInfo
	SessionGaps   map[string]wire.SessionNode // nodes that may lack sessions
	Activity      *activity
}

// selectTab defaults to the first tab. The links drop the filter and the order, which belong to one tab.
func (p *partyPage) selectTab(r *web.Request, path string, labels ...string) {
	current := max(0, slices.IndexFunc(labels, func(label string) bool { return strings.EqualFold(label, r.FormValue("tab")) }))
	p.Tab = strings.ToLower(labels[current])
	for i, label := range labels {
		p.Tabs = append(p.Tabs, web.Link{Label: label, Path: path + "?tab=" + strings.ToLower(label), Current: i == current})
	}
}

// Command returns a command that filters by the agent or person.
func (p *partyPage) Command(words ...any) string {
	if p.AgentID != "" {
		return web.Command(append(words, "--agent", p.AgentID)...)
	}
	return web.Command(append(words, "--principal", p.PrincipalID)...)
}

func (p *partyPage) loadTab(r *web.Request) (err error) {
	switch p.Tab {
	case "delegations":
		if err = p.loadDelegations(r); err == nil {
			p.loadBlocks(r)
		}
	case "sessions":
		err = p.loadSessions(r)
	case "activity":
		p.Activity, err = loadActivity(r, client.AuditFilter{Agent: p.AgentID, Principal: p.PrincipalID})
	}
	return err
}

// DelegationStatus is active, withdrawn or expired.
func (*partyPage) DelegationStatus(d wire.Delegation) string {
	if d.Expired && d.Status == identity.DelegationActive {
		return "expired"
	}
	return string(d.Status)
}

func (p *partyPage) loadDelegations(r *web.Request) error {
	filter := client.DelegationFilter{Agent: p.AgentID, Principal: p.PrincipalID, Active: r.FormValue("ended") == ""}
	rows, err := web.Fetch(r, func(ctx context.Context, l client.List) (*client.Page[wire.Delegation], error) {
		return r.API.Delegations(ctx, filter, l)
	}, web.Columns[wire.Delegation]{
		"id":      func(d wire.Delegation) string { return d.ID },
		"name":    func(d wire.Delegation) string { return d.AgentID + " " + d.PrincipalID },
		"scopes":  func(d wire.Delegation) string { return string(d.Scopes) },
		"reason":  func(d wire.Delegation) string { return d.Reason },
		"created": func(d wire.Delegation) string { return d.CreatedAt.String() },
		"expires": func(d wire.Delegation) string { return d.ExpiresAt.String() },
		"status":  p.DelegationStatus,
	})
	p.Delegations, p.Next, p.Partial = rows.Items, rows.Next, rows.Partial
	return err
}

// loadBlocks finds the stops of one agent for one person. The API cannot filter them, so the search has a limit.
func (p *partyPage) loadBlocks(r *web.Request) {
	left := 10 * wire.MaxLimit
	for w, err := range client.All(r.Context(), client.List{Limit: wire.MaxLimit}, r.API.ConsentWithdrawals) {
		if left--; err != nil || left < 0 || len(p.Blocks) == web.PageSize {
			p.BlocksPartial = true
			return
		}
		if w.Blocked && w.AgentID != "" && (w.AgentID == p.AgentID || strings.EqualFold(w.PrincipalID, p.PrincipalID)) {
			p.Blocks = append(p.Blocks, w)
		}
	}
}

// SessionPerson returns "" for an autonomous run.
func (*partyPage) SessionPerson(s wire.SessionInfo) string {
	if s.PrincipalUserID == nil {
		return ""
	}
	return *s.PrincipalUserID
}

func (p *partyPage) loadSessions(r *web.Request) error {
	filter := client.SessionFilter{Agent: p.AgentID, Principal: p.PrincipalID, Active: r.FormValue("ended") == ""}
	p.SessionGaps = map[string]wire.SessionNode{}
	rows, err := web.Fetch(r, func(ctx context.Context, l client.List) (*client.Page[wire.SessionInfo], error) {
		page, err := r.API.Sessions(ctx, filter, l)
		if err != nil {
			return nil, err
		}
		for _, node := range page.Nodes {
			if !node.Replied || !node.Complete {
				p.SessionGaps[node.ID] = node
			}
		}
		return &page.Page, nil
	}, web.Columns[wire.SessionInfo]{
		"id":      func(s wire.SessionInfo) string { return s.SessionID },
		"agent":   func(s wire.SessionInfo) string { return strings.Join(s.Chain, " ") },
		"scopes":  func(s wire.SessionInfo) string { return string(s.Scopes) },
		"reason":  func(s wire.SessionInfo) string { return s.TriggerReason },
		"started": func(s wire.SessionInfo) string { return s.StartedAt.String() },
		"expires": func(s wire.SessionInfo) string { return s.ExpiresAt.String() },
		"person":  p.SessionPerson,
	})
	p.Sessions, p.Next, p.Partial = rows.Items, rows.Next, rows.Partial
	return err
}
