package console

import (
	"fmt"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

const policiesPath = "/console/policies"

func policyPages() []web.Page {
	admins, auditors := roles(identity.RoleAdmin), roles(identity.RoleAuditor)
	return []web.Page{
		{Pattern: "GET " + policiesPath, Handler: listPolicies, Roles: readers(), Nav: "Policies"},
		{Pattern: "GET " + policiesPath + "/{id}", Handler: showPolicy, Roles: readers()},
		{Pattern: "POST " + policiesPath + "/{id}", Handler: submitPolicy, Roles: auditors},
		{Pattern: "POST " + policiesPath + "/{id}/mode", Handler: setPolicyMode, Roles: admins},
		{Pattern: "POST " + policiesPath + "/{id}/delete", Handler: deletePolicy, Roles: admins},
		{Pattern: "GET /console/new-policy", Handler: showPolicy, Roles: auditors},
		{Pattern: "POST /console/new-policy", Handler: submitPolicy, Roles: auditors},
	}
}

type policyList struct {
	web.Rows[wire.Policy]
	Hits    map[string]wire.Hits
	Counted *wire.PolicyHitsList // nil if the hits are unknown
	Problem *web.Problem
}

func listPolicies(r *web.Request) (err error) {
	list := policyList{Hits: map[string]wire.Hits{}}
	if list.Counted, err = r.API.AllPolicyHits(r.Context()); err != nil {
		list.Problem = r.Explain(err)
	} else {
		for _, p := range list.Counted.Policies {
			list.Hits[p.PolicyID] = p.Hits
		}
	}
	list.Rows, err = web.Fetch(r, r.API.Policies, web.Columns[wire.Policy]{
		"name":    func(p wire.Policy) string { return p.ID },
		"text":    func(p wire.Policy) string { return p.Description + " " + p.Text },
		"mode":    func(p wire.Policy) string { return string(p.Mode) },
		"hits":    func(p wire.Policy) string { return fmt.Sprint(list.Hits[p.ID].Denied + list.Hits[p.ID].Monitored) },
		"updated": func(p wire.Policy) string { return p.UpdatedAt.String() },
	})
	if err != nil {
		return err
	}
	return r.Render("policies.html", list)
}

type policyHits struct {
	*wire.Policy
	web.Rows[wire.AgentHits]
	Counted *wire.PolicyHits
	Problem *web.Problem
}

func showPolicyHits(r *web.Request, policy *wire.Policy) (err error) {
	page := policyHits{Policy: policy}
	if page.Counted, err = r.API.PolicyHits(r.Context(), policy.ID); err != nil {
		page.Problem = r.Explain(err)
	} else {
		page.Rows = web.Arrange(r, page.Counted.Agents, web.Columns[wire.AgentHits]{
			"agent": func(a wire.AgentHits) string { return a.AgentID },
			"hits":  func(a wire.AgentHits) string { return fmt.Sprint(a.Denied + a.Monitored) },
			"last":  func(a wire.AgentHits) string { return a.LastAt.String() },
		})
	}
	return r.Render("policy-hits.html", page)
}

// setPolicyMode sends the revision, so that an admin enforces only the text that they saw.
func setPolicyMode(r *web.Request) error {
	revision, err := seenRevision(r)
	if err != nil {
		return err
	}
	policy, err := r.API.SetPolicyMode(r.Context(), r.PathValue("id"), identity.PolicyMode(r.PostFormValue("mode")), client.IfRevision(revision))
	if err != nil {
		return err
	}
	return r.Redirect(web.Path(policiesPath, policy.ID))
}

func deletePolicy(r *web.Request) error {
	revision, err := seenRevision(r)
	if err != nil {
		return err
	}
	if _, err := r.API.DeletePolicy(r.Context(), r.PathValue("id"), revision); err != nil {
		return err
	}
	return r.Redirect(policiesPath)
}
