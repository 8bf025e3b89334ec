// Package console has the pages for operators, admins and auditors.
//
// The pages run in the frame of package web. They call the API with the user's own credential, so they decide nothing.
package console

import (
	"embed"
	"slices"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

//go:embed templates/*
var templates embed.FS

// Section returns the pages in the order of the navigation.
func Section() web.Section {
	return web.Section{
		Templates: templates,
		Pages: slices.Concat(
			stopPages(), agentPages(), peoplePages(), applicationPages(), policyPages(), auditPages(), clusterPages(), settingsPages(), searchPages(),
		),
	}
}

// roles shortens the page tables, which repeat the API's roles.
func roles(list ...identity.Role) []identity.Role { return list }

func readers() []identity.Role {
	return roles(identity.RoleAuditor, identity.RoleOperator, identity.RoleProvisioner)
}

func stoppers() []identity.Role { return roles(identity.RoleOperator, identity.RoleProvisioner) }
