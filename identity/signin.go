package identity

import (
	"fmt"
	"slices"
	"time"
)

// Limits of sign-ins.
const (
	SignInLifetime = 8 * time.Hour // a working day
	// PrivilegedLifetime limits the roles admin and approver, because Deputy learns of a lost group only at the next sign-in.
	// It also limits a sign-in with an API token.
	PrivilegedLifetime = time.Hour

	MaxSignInsPerPerson = 8   // a few browsers and terminals; one more ends the oldest
	MaxGroupRoles       = 128 // rows that each request reads
	maxClientSecret     = 1024
)

// DemoProvider takes the place of an issuer's id and URL for the people of the demo.
const DemoProvider = "demo"

// SignIn is the access of one browser or terminal. It belongs to a person, or else to an API token.
type SignIn struct {
	ID        string `codec:"i"` // tok_…, because the sessions that it starts carry it as a handle
	Hash      []byte `codec:"h"` // SHA-256 of the secret's text
	Label     string `codec:"l,omitempty"`
	Principal string `codec:"p,omitempty"`
	Provider  string `codec:"v,omitempty"` // iss_… or DemoProvider
	Token     string `codec:"t,omitempty"` // id of the API token
	// Authenticated is when the provider or the token was checked. A derived sign-in inherits it.
	Authenticated Instant `codec:"at"`
	Created       Instant `codec:"ct"`
	Expires       Instant `codec:"et"`
}

// RoleEnds returns when the sign-in loses a role.
func (s *SignIn) RoleEnds(role Role) Instant {
	if role == RoleAdmin || role == RoleApprover {
		return min(s.Expires, s.Authenticated.Add(PrivilegedLifetime))
	}
	return s.Expires
}

// ValidSignInLabel checks the text that identifies a sign-in in lists.
func ValidSignInLabel(label string) error {
	var v violations
	v.text("/label", label, MaxLabelLength)
	return v.err("the sign-in is not valid")
}

// SignInSettings make a trusted issuer a provider that people sign in with.
type SignInSettings struct {
	Name         string       `codec:"n"`
	ClientID     string       `codec:"c"`
	ClientSecret string       `codec:"s,omitempty"` // empty for a public client
	Scopes       Scopes       `codec:"sc"`
	GroupsClaim  string       `codec:"g"`
	Roles        []GroupRoles `codec:"r,omitempty"`
	By           string       `codec:"b,omitempty"` // id of the API token that last changed them
}

// GroupRoles gives roles to the members of a provider's group.
type GroupRoles struct {
	Group    string        `codec:"g"`
	Roles    []Role        `codec:"r"`
	Approves ApproverLimit `codec:"a"`
}

// Rights returns the roles of a member of the sorted groups, and the limits of role approver.
func (s *SignInSettings) Rights(groups []string) (roles []Role, limits []ApproverLimit) {
	for _, row := range s.Roles {
		if _, member := slices.BinarySearch(groups, row.Group); !member {
			continue
		}
		roles = append(roles, row.Roles...)
		if slices.Contains(row.Roles, RoleApprover) {
			limits = append(limits, row.Approves)
		}
	}
	if slices.ContainsFunc(limits, ApproverLimit.IsZero) {
		limits = nil
	}
	slices.Sort(roles)
	return slices.Compact(roles), limits
}

// PersonRoles lists the roles that a group can give. The others are for programs.
func PersonRoles() []Role {
	return []Role{RoleAdmin, RoleOperator, RoleProvisioner, RoleApprover, RoleAuditor}
}

func (v *violations) signIn(s *SignInSettings) {
	v.required("/sign_in/name", s.Name)
	v.required("/sign_in/client_id", s.ClientID)
	v.text("/sign_in/client_secret", s.ClientSecret, maxClientSecret)
	v.required("/sign_in/groups_claim", s.GroupsClaim)
	v.scopes("/sign_in/scopes", s.Scopes)
	if !s.Scopes.Contains("openid") {
		v.add("/sign_in/scopes", "lacks openid, so the provider would send no ID token")
	}
	if len(s.Roles) > MaxGroupRoles {
		v.add("/sign_in/roles", "has %d entries; at most %d are allowed", len(s.Roles), MaxGroupRoles)
		return
	}
	for i, row := range s.Roles {
		pointer := fmt.Sprintf("/sign_in/roles/%d", i)
		v.required(pointer+"/group", row.Group)
		if len(row.Roles) == 0 || slices.ContainsFunc(row.Roles, func(r Role) bool { return !slices.Contains(PersonRoles(), r) }) {
			v.add(pointer+"/roles", "must name one or more of %v", PersonRoles())
		}
		v.approverLimit(pointer+"/approves", row.Approves, row.Roles)
	}
}
