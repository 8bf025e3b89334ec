package fsm

import (
	"slices"

	"github.com/deputy-id/deputy/identity"
)

// APITokenSuspended reports whether a token is unusable because the person who created it is stopped. A permanent admin token
// stays usable while there is no replacement, or one stop could lock everyone out. It does not allocate for an active person.
func (v *View) APITokenSuspended(t *identity.APIToken) bool {
	if !creatorStopped(v.principalsByID, t) {
		return false
	}
	return !isPermanentAdmin(t) || count(v.small, tableAPITokens, func(o *identity.APIToken) bool {
		return isPermanentAdmin(o) && !creatorStopped(v.principalsByID, o)
	}) > 0
}

func isPermanentAdmin(t *identity.APIToken) bool {
	return t.Has(identity.RoleAdmin) && t.Expires.IsZero()
}

// creatorStopped reads only one address, because a stop changes all rows of a person.
func creatorStopped(principals face[*principalRow], t *identity.APIToken) bool {
	if t.Person == "" {
		return false
	}
	hash := hashName(principals.seed, t.Person)
	for _, item := range principals.root.list(hash) {
		if item.hash == hash && item.row.Status != identity.StatusActive && identity.SamePerson(item.row.ID, t.Person) {
			return true
		}
	}
	return false
}

// canReplaceAdmin reports whether a token counts as another admin when one is deleted.
func (s *state) canReplaceAdmin(t *identity.APIToken) bool {
	return t.Has(identity.RoleAdmin) && t.ActiveAt(s.time) && !creatorStopped(s.principals.byName.face(), t)
}

// endTokensOf revokes the API tokens of a person who is about to be deleted. Otherwise the deletion would lift their suspension.
func (s *state) endTokensOf(principal string) {
	person := s.personOf(principal)
	var ended []string
	for _, t := range list[identity.APIToken](s.rows(), tableAPITokens, "", maxRows) {
		if t.Person != "" && s.personOf(t.Person) == person {
			s.deny("the person who created the API token was deleted", identity.CredentialHandle(t.ID))
			s.endAPIToken(t.ID)
			ended = append(ended, t.ID)
		}
	}
	if len(ended) > 0 {
		s.endUnused(func(by string) bool { return slices.Contains(ended, by) })
	}
}
