package admin

import (
	"slices"
	"strings"

	"github.com/deputy-id/deputy/identity"
)

func agentSearch() *search[*identity.Agent] {
	type agent = *identity.Agent
	return &search[agent]{
		of: &agents,
		has: func(x agent, w word) bool {
			return w.in(x.Name, x.Description, x.OwnerGroup, string(x.DefaultScopes)) || w.inLabels(x.Labels)
		},
		terms: map[string]func(agent, string) bool{
			"status":      func(x agent, v string) bool { return strings.EqualFold(string(x.Status), v) },
			"type":        func(x agent, v string) bool { return strings.EqualFold(string(x.Type), v) },
			"owner":       func(x agent, v string) bool { return x.OwnerGroup == v },
			"group":       func(x agent, v string) bool { return slices.Contains(x.Groups, v) },
			"scope":       func(x agent, v string) bool { return x.DefaultScopes.Contains(v) },
			"application": agent.AssignedTo,
		},
		columns: map[string]func(agent) sortValue{
			"created": func(x agent) sortValue { return byTime(x.Created) },
			"updated": func(x agent) sortValue { return byTime(x.Updated) },
			"status":  func(x agent) sortValue { return byText(string(x.Status)) },
			"owner":   func(x agent) sortValue { return byText(x.OwnerGroup) },
			"type":    func(x agent) sortValue { return byText(string(x.Type)) },
		},
	}
}

func principalSearch() *search[*identity.Principal] {
	type principal = *identity.Principal
	providerGroups := func(x principal) []string {
		if x.Link == nil {
			return nil
		}
		return x.Link.Account.Groups
	}
	return &search[principal]{
		of: &principals,
		has: func(x principal, w word) bool {
			return w.in(x.ID, x.DisplayName) || w.in(x.Groups...) || w.in(providerGroups(x)...)
		},
		terms: map[string]func(principal, string) bool{
			"status": func(x principal, v string) bool { return strings.EqualFold(string(x.Status), v) },
			"group": func(x principal, v string) bool {
				return slices.Contains(x.Groups, v) || slices.Contains(providerGroups(x), v)
			},
		},
		columns: map[string]func(principal) sortValue{
			"created": func(x principal) sortValue { return byTime(x.Created) },
			"updated": func(x principal) sortValue { return byTime(x.Updated) },
			"status":  func(x principal) sortValue { return byText(string(x.Status)) },
		},
	}
}

func applicationSearch() *search[*identity.Application] {
	type application = *identity.Application
	return &search[application]{
		of: &applications,
		has: func(x application, w word) bool {
			return w.in(x.Name, x.Description, x.Audience, string(x.Scopes)) || w.in(x.Tags...)
		},
		terms: map[string]func(application, string) bool{
			"scope": func(x application, v string) bool { return x.Scopes.Contains(v) },
			"tag":   func(x application, v string) bool { return slices.Contains(x.Tags, v) },
		},
		columns: map[string]func(application) sortValue{
			"created": func(x application) sortValue { return byTime(x.Created) },
			"updated": func(x application) sortValue { return byTime(x.Updated) },
		},
	}
}
