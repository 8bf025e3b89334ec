package web

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// Link is an entry of the navigation, or a tab.
type Link struct {
	Label, Path string
	Current     bool
}

// Can reports whether the user has one of the roles; admin includes all. It selects what to show, and the API decides.
func (r *Request) Can(roles ...identity.Role) bool {
	return r.Me != nil && (len(roles) == 0 || slices.ContainsFunc(r.Me.Roles, func(h wire.HeldRole) bool { return satisfies(h.Role, roles) }))
}

// lapsed returns a role that a new sign-in restores and that satisfies the roles, or "".
func (r *Request) lapsed(roles []identity.Role) identity.Role {
	if r.Me != nil {
		for _, role := range r.Me.LapsedRoles {
			if satisfies(role, roles) {
				return role
			}
		}
	}
	return ""
}

func satisfies(role identity.Role, needed []identity.Role) bool {
	return role == identity.RoleAdmin || slices.Contains(needed, role)
}

// Navigation lists the pages for the user's roles. It keeps the pages of a lapsed role, which offer a new sign-in.
func (r *Request) Navigation() (links []Link) {
	for _, section := range r.site.sections {
		for _, page := range section.Pages {
			if page.Nav != "" && (r.Can(page.Roles...) || r.lapsed(page.Roles) != "") {
				path := strings.TrimPrefix(page.Pattern, "GET ")
				links = append(links, Link{page.Nav, path, strings.HasPrefix(r.URL.Path+"/", path+"/")})
			}
		}
	}
	return links
}

func (r *Request) missingRole(roles []identity.Role) *Problem {
	p := &Problem{
		Status: http.StatusForbidden, Title: "This needs the role " + strings.ReplaceAll(strings.Trim(fmt.Sprint(roles), "[]"), " ", " or "),
		Hint: "Roles come from your groups at your company's identity provider. Ask an admin to add you, and then sign in again.",
	}
	if r.Me.PrincipalID == "" {
		p.Hint = "Sign in as a person, or with an API token that has the role."
	}
	r.offerRenewal(p, roles)
	return p
}

func (r *Request) offerRenewal(p *Problem, roles []identity.Role) {
	if role := r.lapsed(roles); role != "" {
		p.Hint = fmt.Sprintf("Your role %s has lapsed. Sign in again to renew it.", role)
		p.Action, p.Link = "Sign in again", r.address.path+LoginFor(r.Here())
	}
}
