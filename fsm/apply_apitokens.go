package fsm

import (
	"cmp"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/identity"
)

func (s *state) createAPIToken(b CreateAPIToken) (*identity.APIToken, *identity.Error) {
	t := b.APIToken
	if t.ID == "" || len(t.Hash) == 0 {
		return nil, invalid("the API token lacks its id or hash")
	}
	if _, ok := first[identity.APIToken](s.rows(), tableAPITokens, indexID, t.ID); ok {
		return nil, alreadyExists("API token", t.ID)
	}
	if s.isRevoked(identity.CredentialHandle(t.ID)) {
		return nil, identity.Errorf(identity.CodeRevoked, "API token %.64q was revoked", t.ID)
	}
	if other, ok := first[identity.APIToken](s.rows(), tableAPITokens, indexHash, string(t.Hash)); ok {
		return nil, identity.Errorf(identity.CodeAlreadyExists, "API token %.64q has the same secret", other.ID)
	}
	if s.apiTokens >= MaxAPITokens {
		return nil, limitReached("API tokens", MaxAPITokens)
	}
	t.Created, t.By = s.stamp(t.Created), s.maker()
	s.put(tableAPITokens, &t)
	s.secrets.set(&t)
	s.apiTokens++
	if t.Has(identity.RoleAdmin) && t.ActiveAt(s.time) {
		s.dropRevokedAPITokens()
	}
	return &t, nil
}

func (s *state) deleteAPIToken(b DeleteAPIToken) (*identity.APIToken, *identity.Error) {
	t, ok := first[identity.APIToken](s.rows(), tableAPITokens, indexID, b.ID)
	if !ok {
		return nil, notFound("API token", b.ID)
	}
	ended := []*identity.APIToken{t}
	if b.Compromised {
		ended = append(ended, madeBy(s.rows(), t.ID, s.by)...)
	}
	if err := s.keepsAdmin(ended); err != nil {
		return nil, err
	}
	if b.Compromised {
		const reason = "API token deleted as compromised"
		s.deny(reason, identity.LenderHandle(t.ID))
		s.endLeaked(t.ID, reason)
		return t, nil
	}
	s.deny("", identity.CredentialHandle(t.ID))
	s.dropAPIToken(t)
	if s.format >= 2 {
		s.endUnused(func(by string) bool { return by == t.ID })
	}
	return t, nil
}

// keepsAdmin refuses to delete API tokens without which the cluster would have no admin, now or one day: one that expires
// can't take the place of one that does not. Where all of them expire, another one is enough, so that they can be replaced.
func (s *state) keepsAdmin(ended []*identity.APIToken) *identity.Error {
	var last *identity.APIToken
	forever := false
	for _, t := range ended {
		if t.Has(identity.RoleAdmin) {
			last = cmp.Or(last, t)
			forever = forever || s.format >= 2 && t.Expires.IsZero()
		}
	}
	if last == nil {
		return nil
	}
	left := count(s.rows(), tableAPITokens, func(o *identity.APIToken) bool {
		return s.canReplaceAdmin(o) && (!forever || o.Expires.IsZero()) && !slices.Contains(ended, o)
	})
	switch {
	case left > 0:
		return nil
	case forever:
		return identity.Errorf(identity.CodeConflict, "API token %.64q is the last one with role admin that does not expire", last.ID).
			WithHint("create another one first, without an expiry: deputy api-token create NAME --role admin")
	}
	return identity.Errorf(identity.CodeConflict, "API token %.64q is the last one with role admin", last.ID).
		WithHint("create another one first: deputy api-token create --role admin")
}

// endAPIToken deletes a token whose handle was revoked. The last one with role admin stays, or no caller could
// ever make another: it goes when there is one. Until then its entry does not expire (see expiryOf).
func (s *state) endAPIToken(id string) (known bool) {
	if _, ok := s.signIn(id); ok {
		s.endSignIns(EndSignIns{ID: id})
		return true
	}
	s.dropSignIns(signInsOf(s.rows(), "", id))
	t, ok := first[identity.APIToken](s.rows(), tableAPITokens, indexID, id)
	if ok && !s.isLastAdmin(t) {
		s.dropAPIToken(t)
	}
	return ok
}

// dropRevokedAPITokens deletes the token that endAPIToken had to leave, now that another admin is there.
func (s *state) dropRevokedAPITokens() {
	for _, t := range list[identity.APIToken](s.rows(), tableAPITokens, "", maxRows) {
		if s.isRevoked(identity.CredentialHandle(t.ID)) && (s.format < 2 || !s.isLastAdmin(t)) {
			s.dropAPIToken(t)
		}
	}
}

func (s *state) dropAPIToken(t *identity.APIToken) {
	s.remove(tableAPITokens, t)
	s.secrets.delete(t)
	s.dropSignIns(signInsOf(s.rows(), "", t.ID))
	s.apiTokens--
}

// isLastAdmin reports whether no token would have role admin without this token. As in keepsAdmin, a token that expires
// cannot replace one that does not.
func (s *state) isLastAdmin(t *identity.APIToken) bool {
	return t.Has(identity.RoleAdmin) && count(s.rows(), tableAPITokens, func(o *identity.APIToken) bool {
		return o.ID != t.ID && s.canReplaceAdmin(o) && (s.format < 2 || o.Expires.IsZero() || !t.Expires.IsZero())
	}) == 0
}

// isLastAdminHandle is isLastAdmin for what a handle names.
func (s *state) isLastAdminHandle(h identity.Handle) bool {
	if !strings.HasPrefix(string(h), identity.PrefixAPIToken) {
		return false
	}
	t, ok := first[identity.APIToken](s.rows(), tableAPITokens, indexID, string(h))
	return ok && s.isLastAdmin(t)
}
