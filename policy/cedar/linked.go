package cedar

import (
	"errors"
	"slices"

	"github.com/cedar-policy/cedar-go/types"
	"github.com/cedar-policy/cedar-go/x/exp/ast"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
)

// A user who has signed in may have several addresses, or unknown groups. A statement is then evaluated once for each
// possibility, and forbids if any evaluation does.

// maxAssumedGroups limits a statement to 256 evaluations.
const maxAssumedGroups = 8

var errGroupsUnknown = errors.New("the identity provider did not send the user's complete groups; have it send fewer, then sign in again")

// mentions lists what a statement names that may concern a user.
type mentions struct {
	user   bool     // context.user
	people []string // as identity.PersonKey returns them
	groups []string
}

func mentionsOf(clauses []ast.IsNode) mentions {
	m := mentions{people: namedIn(typeUser, clauses...), groups: namedIn(typeGroup, clauses...)}
	slices.Sort(m.groups)
	m.groups = slices.Compact(m.groups)
	for _, clause := range clauses {
		ast.Inspect(ast.NewNode(clause), func(n ast.IsNode) bool {
			if access, _ := n.(ast.NodeTypeAccess); access.Value == "user" {
				m.user = true
			}
			if slices.ContainsFunc(children(n), isPersonKey) {
				m.people = append(m.people, textsIn(n)...)
			}
			return true
		})
	}
	return m
}

func isPersonKey(n ast.IsNode) bool {
	access, _ := n.(ast.NodeTypeAccess)
	return access.Value == "id"+asPerson
}

func textsIn(n ast.IsNode) (found []string) {
	if text, ok := literalOf[types.String](n); ok {
		return []string{string(text)}
	}
	for _, child := range children(n) {
		found = append(found, textsIn(child)...)
	}
	return found
}

// once evaluates the rule for one application. A rule that names addresses of the user sees these, so that both its bans and
// its exceptions follow the person. Any other rule sees the session's address and the latest one.
func (r *rule) once(f *facts) (forbids bool, err error) {
	if f.User == nil || f.User.Link == nil || !r.mentions.user && f.Action != policy.Delegate {
		return r.decide(f)
	}
	link, named := f.User.Link, false
	if len(link.Addresses) == 1 && !link.Account.GroupsUnknown {
		return r.decide(f)
	}
	defer f.assume("", nil)
	for _, address := range link.Addresses {
		if !forbids && slices.Contains(r.mentions.people, address) {
			named = true
			forbids, err = r.decideAs(f, address)
		}
	}
	if named {
		return forbids, err
	}
	if forbids, err = r.decideAs(f, f.User.ID); forbids || identity.SamePerson(f.User.ID, link.Account.Address) {
		return forbids, err
	}
	return r.decideAs(f, link.Account.Address)
}

// decideAs fails if the outcome depends on unknown groups.
func (r *rule) decideAs(f *facts, address string) (bool, error) {
	account, groups := &f.User.Link.Account, r.mentions.groups
	f.assume(address, nil)
	forbids, err := r.decide(f)
	if !account.GroupsUnknown || err != nil {
		return forbids, err
	}
	if len(groups) > maxAssumedGroups {
		return true, errGroupsUnknown
	}
	for subset := 1; subset < 1<<len(groups); subset++ {
		assumed := f.assumedSpace[:0]
		for i, group := range groups {
			if subset>>i&1 == 1 {
				assumed = append(assumed, group)
			}
		}
		f.assume(address, assumed)
		if other, err := r.decide(f); other != forbids || err != nil {
			return true, errGroupsUnknown
		}
	}
	return forbids, nil
}

// assume replaces the user's address and the provider's groups.
func (f *facts) assume(address string, groups []string) {
	f.assumedAddress, f.assumedGroups, f.cedar = address, groups, nil
}

// providerGroups returns the groups that an entity has from an identity provider.
func (f *facts) providerGroups(t types.EntityType) []string {
	switch {
	case t != typeUser || f.User == nil || f.User.Link == nil:
		return nil
	case f.User.Link.Account.GroupsUnknown:
		return f.assumedGroups
	}
	return f.User.Link.Account.Groups
}
