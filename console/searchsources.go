package console

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

// searchIDPrefix returns the prefix of a generated id, such as "ses_", and "" for any other text.
func searchIDPrefix(text string) string {
	prefix := text[:strings.IndexByte(text, '_')+1]
	if _, err := identity.ParseID(prefix, text); err != nil {
		return ""
	}
	return prefix
}

// stopSearchSources find what can be stopped.
func stopSearchSources(text string) []searchSource {
	sources := []searchSource{
		{"Agents for one user", "", "deputy delegation list", readers(), searcher.pair},
		{"Agents", "/console/agents", "deputy agent list", readers(), searcher.agents},
		{"People", "/console/people", "deputy principal list", readers(), searcher.people},
	}
	if len(strings.Fields(text)) != 2 {
		sources = sources[1:]
	}
	switch searchIDPrefix(text) {
	case identity.PrefixSession:
		return append(sources, searchSource{"Sessions", "", web.Command("session", "get", text), readers(), searcher.session})
	case identity.PrefixDelegation:
		return append(sources, searchSource{"Delegations", "", web.Command("delegation", "get", text), readers(), searcher.delegation})
	}
	return sources
}

func searchSources(text string) []searchSource {
	sources := append(stopSearchSources(text), []searchSource{
		{"Applications", "/console/applications", "deputy application list", readers(), searcher.applications},
		{"Policies", "/console/policies", "deputy policy list", readers(), searcher.policies},
		{"Nodes", "/console/cluster", "deputy cluster members", roles(identity.RoleAuditor, identity.RoleOperator), searcher.nodes},
		{"API tokens", searchTokensPath, "deputy api-token list", roles(identity.RoleAuditor), searcher.apiTokens},
		{"Gateways", searchGatewaysPath, "deputy gateway list", readers(), searcher.gateways},
		{"Identity providers", settingsPath + "/providers", "deputy issuer list", readers(), searcher.providers},
		{"OAuth clients", settingsPath + "/clients", "deputy client list", readers(), searcher.oauthClients},
		{"Pages", "", "", nil, searcher.pages},
	}...)
	switch searchIDPrefix(text) {
	case "", identity.PrefixSession, identity.PrefixDelegation, identity.PrefixAPIToken:
		return sources
	case identity.PrefixApproval:
		return append(sources, searchSource{"Approvals", "", web.Command("approval", "get", text), nil, searcher.approval})
	}
	return append(sources, searchSource{"Calls", "", web.Command("audit", "query", "--request", text), roles(identity.RoleAuditor), searcher.call})
}

const (
	searchTokensPath   = "/console/settings/tokens"
	searchGatewaysPath = "/console/cluster/gateways"
)

// searcher is one search. Its methods run concurrently.
type searcher struct {
	ctx  context.Context
	r    *web.Request
	text string
}

// searchFiltered adds the filter to the path of a list.
func searchFiltered(path, text string) string {
	if strings.Contains(path, "?") {
		return path + "&q=" + url.QueryEscape(text)
	}
	return path + "?q=" + url.QueryEscape(text)
}

// ListPath leads to all matches of the text.
func (s searchSource) ListPath(text string) string { return searchFiltered(s.List, text) }

func (s searcher) matches(texts ...string) bool {
	all := strings.ToLower(strings.Join(texts, " "))
	return !slices.ContainsFunc(strings.Fields(strings.ToLower(s.text)), func(word string) bool { return !strings.Contains(all, word) })
}

type searchLister[T any] = func(context.Context, client.List) (*client.Page[T], error)

// searchDirectory lets the API filter. The exact name comes first, so that similar names cannot displace it.
func searchDirectory[T any](s searcher, get func(context.Context, string) (*T, error), list searchLister[T], hit func(T) searchHit) (hits []searchHit, err error) {
	if s.text != "" {
		if exact, err := get(s.ctx, s.text); err == nil {
			hits = append(hits, hit(*exact))
		}
	}
	page, err := list(s.ctx, client.List{Search: s.text, Limit: searchLimit + 1})
	if err != nil {
		return hits, err
	}
	for _, item := range page.Items {
		if h := hit(item); !slices.Contains(hits, h) {
			hits = append(hits, h)
		}
	}
	return hits, nil
}

// searchScan filters a list that the API cannot filter.
func searchScan[T any](s searcher, list searchLister[T], hit func(T) (h searchHit, hidden string)) (hits []searchHit, err error) {
	all, partial, err := web.ReadAll(s.ctx, list)
	for _, item := range all {
		if h, hidden := hit(item); s.matches(h.Name, h.Detail, hidden) {
			hits = append(hits, h)
		}
	}
	if partial {
		err = &web.Problem{Title: "The list is too long to search here", Detail: "Use the command line."}
	}
	return hits, err
}

func (s searcher) agents() ([]searchHit, error) {
	return searchDirectory(s, s.r.API.Agent, s.r.API.Agents, func(a wire.Agent) searchHit {
		return searchHit{a.ID, a.Profile.Description, string(a.Status), web.Path("/console/agents", a.ID), stopTarget{Agent: a.ID}.Path()}
	})
}

func (s searcher) people() ([]searchHit, error) {
	return searchDirectory(s, s.r.API.Principal, s.r.API.Principals, func(p wire.Principal) searchHit {
		return searchHit{p.ID, p.DisplayName, string(p.Status), web.Path("/console/people", p.ID), stopTarget{Principal: p.ID}.Path()}
	})
}

// pair reads two words as an agent's name and a part of a person's name.
func (s searcher) pair() ([]searchHit, error) {
	words := strings.Fields(s.text)
	agent, err := s.r.API.Agent(s.ctx, words[0])
	if err != nil {
		return nil, nil // the word is no agent's name, or the search for agents reports the outage
	}
	hits, err := searcher{s.ctx, s.r, words[1]}.people()
	for i, person := range hits {
		t := stopTarget{Agent: agent.ID, Principal: person.Name}
		hits[i].Name, hits[i].StopPath = t.Name(), t.Path()
	}
	return hits, err
}

func (s searcher) applications() ([]searchHit, error) {
	return searchDirectory(s, s.r.API.Application, s.r.API.Applications, func(a wire.Application) searchHit {
		return searchHit{Name: a.ID, Detail: a.Audience, Path: web.Path("/console/applications", a.ID)}
	})
}

func (s searcher) policies() ([]searchHit, error) {
	return searchScan(s, s.r.API.Policies, func(p wire.Policy) (searchHit, string) {
		return searchHit{Name: p.ID, Detail: p.Description, Status: string(p.Mode), Path: web.Path("/console/policies", p.ID)}, p.Text
	})
}

func (s searcher) nodes() ([]searchHit, error) {
	list := func(ctx context.Context, _ client.List) (*client.Page[wire.Member], error) {
		return s.r.API.Members(ctx)
	}
	return searchScan(s, list, func(m wire.Member) (searchHit, string) {
		return searchHit{Name: m.ID, Detail: m.PublicURL, Path: searchFiltered("/console/cluster", m.ID)}, m.ClusterAddress
	})
}

func (s searcher) apiTokens() ([]searchHit, error) {
	return searchScan(s, s.r.API.APITokens, func(t wire.APIToken) (searchHit, string) {
		return searchHit{Name: t.Name, Detail: t.ID, Path: searchFiltered(searchTokensPath, t.ID)}, t.Person
	})
}

func (s searcher) gateways() ([]searchHit, error) {
	return searchScan(s, s.r.API.Gateways, func(g wire.Gateway) (searchHit, string) {
		return searchHit{Name: g.Name, Detail: g.Instance, Status: g.State, Path: searchFiltered(searchGatewaysPath, g.Instance)}, strings.Join(g.Applications, " ")
	})
}

func (s searcher) providers() ([]searchHit, error) {
	return searchScan(s, s.r.API.TrustedIssuers, func(t wire.TrustedIssuer) (searchHit, string) {
		hit := searchHit{Name: t.Issuer, Detail: providerSignIn(&t).Name, Path: web.Path(settingsPath+"/providers", t.ID)}
		return hit, t.ID + " " + strings.Join(t.EmailDomains, " ")
	})
}

func (s searcher) oauthClients() ([]searchHit, error) {
	return searchScan(s, s.r.API.OAuthClients, func(c wire.OAuthClient) (searchHit, string) {
		return searchHit{Name: c.AgentID, Detail: c.DisplayName, Status: string(c.Status), Path: web.Path(settingsPath+"/clients", c.AgentID)}, c.URL
	})
}

func (s searcher) pages() (hits []searchHit, _ error) {
	topics := map[string]string{
		"Stop":         "Kill or revoke an agent, a person, a session or a delegation; recent stops",
		"Agents":       "Create agents; credentials, access, delegations and sessions",
		"People":       "Users and principals, their groups and sign-ins",
		"Applications": "Services, their scopes and credentials",
		"Policies":     "Edit, replay and enforce a policy",
		"Audit":        "Search and export the log of sessions and calls",
		"Cluster":      "Nodes, gateways, leases and certificates; join, drain and remove",
		"Settings":     "API tokens, identity providers, OAuth clients and limits",
	}
	for _, link := range s.r.Navigation() {
		if s.matches(link.Label, topics[link.Label]) {
			hits = append(hits, searchHit{Name: link.Label, Detail: topics[link.Label], Path: link.Path})
		}
	}
	return hits, nil
}

// session always has a result: a session that no node remembers can still have records and a valid token.
func (s searcher) session() ([]searchHit, error) {
	return []searchHit{{Name: s.text, Path: web.Path("/console/sessions", s.text), StopPath: stopTarget{Session: s.text}.Path()}}, nil
}

func (s searcher) delegation() ([]searchHit, error) {
	d, err := s.r.API.Delegation(s.ctx, s.text)
	if err != nil {
		return nil, err
	}
	path := searchFiltered(web.Path("/console/agents", d.AgentID)+"?tab=delegations&ended=1", d.ID)
	return []searchHit{{d.ID, d.AgentID + " for " + d.PrincipalID, string(d.Status), path, stopTarget{Delegation: d.ID}.Path()}}, nil
}

func (s searcher) approval() ([]searchHit, error) {
	a, err := s.r.API.Approval(s.ctx, s.text)
	if err != nil {
		return nil, err
	}
	return []searchHit{{Name: a.ID, Detail: a.AgentID + " " + a.Tool, Status: string(a.Status), Path: web.Path("/console/approvals", a.ID)}}, nil
}

func (s searcher) call() ([]searchHit, error) {
	page, err := s.r.API.Audit(s.ctx, client.AuditFilter{RequestID: s.text}, client.List{Limit: 1})
	if err != nil {
		return nil, err
	}
	hit := searchHit{Name: s.text, Detail: "Its audit records", Path: "/console/audit?request_id=" + url.QueryEscape(s.text)}
	if len(page.Items) == 0 {
		if page.Complete && page.Next == "" {
			return nil, nil
		}
		hit.Detail = "Not found so far. A part of the audit trail was not read."
	}
	return []searchHit{hit}, nil
}
