package fsm

import (
	"maps"
	"slices"
	"unique"

	"github.com/deputy-id/deputy/identity"
)

// What an API token has made outlives it: delegations by the million, credentials, join tokens, further API tokens. Where
// the token has leaked, all of that ends by a revocation of its LenderHandle, which is never forgotten. So it is in every
// snapshot and backup, and among the revocations that are replayed after a restore.

// lenders are the API tokens whose delegations are dead, by id. They follow from the revocations.
type lenders map[unique.Handle[string]]struct{}

// made reports whether one of them has made the delegation. It costs nothing where there is none.
func (l lenders) made(r *record) bool {
	if len(l) == 0 {
		return false
	}
	_, is := l[r.by]
	return is
}

func (l lenders) has(id string) bool {
	if len(l) == 0 || id == "" {
		return false
	}
	_, is := l[unique.Make(id)]
	return is
}

// endLender has the delegations of an API token be dead from the next View on.
func (s *state) endLender(id string) {
	if s.lendersShown || s.lenders == nil {
		next := make(lenders, len(s.lenders)+1)
		maps.Copy(next, s.lenders)
		s.lenders, s.lendersShown = next, false
	}
	s.lenders[unique.Make(id)] = struct{}{}
}

// endLeaked ends an API token and what it has made, with what the API tokens among that have made in turn. The one that
// asks for it is spared, with what it has made: the leaked token may have been used to make its own successor. The token's
// own LenderHandle was denied before; the handles that are denied beside it are returned.
func (s *state) endLeaked(id, reason string) (denied []identity.Handle) {
	made := madeBy(s.rows(), id, s.by)
	denied = []identity.Handle{identity.CredentialHandle(id)}
	ended := map[string]bool{id: true}
	for _, t := range made {
		ended[t.ID] = true
		denied = append(denied, identity.CredentialHandle(t.ID), identity.LenderHandle(t.ID))
	}
	s.deny(reason, denied...)
	s.endAPIToken(id)
	for _, t := range made {
		s.endAPIToken(t.ID)
	}
	s.endUnused(func(by string) bool { return ended[by] })
	for _, issuer := range list[identity.TrustedIssuer](s.rows(), tableIssuers, "", maxRows) {
		if ended[issuer.By] {
			s.remove(tableIssuers, issuer)
			s.endProviderSignIns(issuer.ID)
		} else if issuer.SignIn != nil && ended[issuer.SignIn.By] { // its table of roles may admit the attacker
			s.putSignInSettings(*issuer, nil)
		}
	}
	// One walk serves all leaked tokens, so one that is under way begins anew.
	s.gone = slices.DeleteFunc(slices.Clone(s.gone), func(g gone) bool { return g.Kind == goneLenders })
	s.bury(goneLenders, "")
	return denied
}

// endUnused ends what could still be used after an API token is gone: the join tokens that it has made, the approvals that
// only it has asked for, and those that it gave.
func (s *state) endUnused(by func(id string) bool) {
	for _, t := range list[identity.JoinToken](s.rows(), tableJoinTokens, "", maxRows) {
		if t.Used.IsZero() && by(t.By) {
			s.remove(tableJoinTokens, t)
		}
	}
	for _, a := range unusedApprovals(s.approvals.work, by, s.time) {
		s.stopApproval(*a, "the API token that requested or approved it was deleted")
	}
}

// reapLent removes the credentials and delegations that leaked API tokens have made, and looks at no more than budget of
// them. The delegations are dead already. What was started with a credential ends with it.
func (s *state) reapLent(g gone, budget int) (rest gone, looked, removed int, done bool) {
	if !g.Bars { // credentials come first
		ended, full := s.leakedCredentials(&g, budget, &looked)
		for _, id := range ended {
			s.deny("the API token that filed it has leaked", identity.CredentialHandle(id))
			s.dropCredential(id)
		}
		if full {
			return g, looked, 0, false
		}
		g.Bars = true
	}
	var dead []*record
	full := false
	after := new(record)
	copy(after.id[:], g.Record)
	s.delegations.byID.work.Ascend(after, func(r *record) bool {
		if looked >= budget {
			full = true
			return false
		}
		looked++
		g.Record = slices.Clone(r.id[:])
		if s.lenders.made(r) {
			dead = append(dead, r)
		}
		return true
	})
	s.delegations.remove(dead)
	return g, looked, len(dead), !full
}

// leakedCredentials goes on from where the walk is.
func (s *state) leakedCredentials(g *gone, budget int, looked *int) (ended []string, full bool) {
	s.owners.work.Ascend(named[Owner]{key: g.Agent}, func(n named[Owner]) bool {
		if *looked >= budget {
			full = true
			return false
		}
		*looked++
		g.Agent = n.key
		if c := s.credential(n.key, n.value); c != nil && s.lenders.has(c.By) {
			ended = append(ended, n.key)
		}
		return true
	})
	return ended, full
}

// credential finds a credential at its owner.
func (s *state) credential(id string, owner Owner) *identity.Credential {
	var all []identity.Credential
	switch owner.Kind {
	case OwnerAgent:
		if row, ok := s.agents.find(owner.Name); ok {
			all = row.Credentials
		}
	case OwnerApplication:
		if a, ok := find(s.applications.work, owner.Name); ok {
			all = a.Credentials
		}
	}
	i := slices.IndexFunc(all, func(c identity.Credential) bool { return c.ID == id })
	if i < 0 {
		return nil
	}
	return &all[i]
}
