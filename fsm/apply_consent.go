package fsm

import (
	"time"
	"unique"

	"github.com/deputy-id/deputy/identity"
)

// ConsentOrigin is the origin of the delegation that the consent page creates for an application.
func ConsentOrigin(application string) string { return "consent:" + application }

func (s *state) grantConsent(b GrantConsent) *identity.Error {
	c := b.Chain
	if chainOfForm(s.rows(), s.addressesOf(c.Principal), c.Form) != nil {
		return nil
	}
	if err := s.mayConsent(b); err != nil {
		return err
	}
	displaced := s.displacedBy(&c)
	if displaced == nil && s.chains >= MaxRefreshChains {
		return limitReached("refresh chains", MaxRefreshChains).WithHint("an admin can remove unused clients, or shorten their longest consent")
	}
	c.Created, c.Expires = s.time, after(s.time, time.Duration(b.Seconds)*time.Second)
	r, err := s.delegateFor(&c)
	if err != nil {
		return err
	}
	if displaced != nil {
		if displaced.Step > 0 && !displaced.Revoked {
			s.deny("a newer consent displaced the refresh chain", identity.CredentialHandle(displaced.ID))
		}
		s.dropChain(displaced)
	}
	p, _ := s.principals.find(r.principal)
	c.Delegation, c.Principal, c.PrincipalGeneration = r.key(), p.ID, p.Generation
	s.put(tableChains, &c)
	s.chains++
	return nil
}

// mayConsent also refuses a consent that a stop has overtaken on its way to the log.
func (s *state) mayConsent(b GrantConsent) *identity.Error {
	c := &b.Chain
	if _, err := identity.ParseID(identity.PrefixCredential, c.ID); err != nil || len(c.Secret) == 0 || b.Seconds <= 0 || b.Seconds > identity.MaxDelegationSeconds {
		return invalid("the consent lacks a valid id, secret or duration")
	}
	if _, taken := first[identity.RefreshChain](s.rows(), tableChains, indexID, c.ID); taken {
		return alreadyExists("refresh chain", c.ID)
	}
	agent, ok := s.agents.find(c.Agent)
	if !ok || agent.Client == nil {
		return notFound("client", c.Agent)
	}
	people := s.people(c.Principal)
	unchanged := len(people) == 0 && c.PrincipalGeneration == 0
	if len(people) > 0 { // another tab may have created the principal meanwhile
		p := people[0]
		unchanged = p.Generation == c.PrincipalGeneration || c.PrincipalGeneration == 0 && p.Generation == p.born
	}
	if !unchanged || agent.Generation != c.AgentGeneration {
		return identity.Errorf(identity.CodeConflict, "the agent or the user was stopped a moment ago").WithHint("start again in the program that sent you here")
	}
	return nil
}

// delegateFor leaves the user with one delegation for the chain's client and application. If the new terms cover all running
// sessions, the earlier delegation takes them over and nothing is revoked.
func (s *state) delegateFor(c *identity.RefreshChain) (*record, *identity.Error) {
	agent, _ := s.agents.find(c.Agent)
	people := s.people(c.Principal)
	earlier := s.earlierConsent(people, agent, c.Application)
	if earlier != nil && earlier.principal == people[0].ID && identity.Scopes(earlier.scopes.Value()).SubsetOf(c.Scopes) &&
		c.Expires >= min(earlier.expires, after(s.time, s.horizon.lifetime())) {
		if err := s.mayLend(people, agent, true); err != nil {
			return nil, err
		}
		renewed := *earlier
		renewed.scopes, renewed.expires, renewed.revision = unique.Make(string(c.Scopes)), c.Expires, s.index
		s.delegations.remove([]*record{earlier})
		s.delegations.add(&renewed)
		s.moveChains(earlier, &renewed)
		return &renewed, nil
	}
	r, err := s.createDelegation(CreateDelegation{EnsurePrincipal: true, Regrant: true, Delegation: identity.Delegation{
		ID: c.Delegation, Principal: c.Principal, Agent: c.Agent, Scopes: c.Scopes, Expires: c.Expires,
		Origin: ConsentOrigin(c.Application), MaxHops: identity.MaxChain,
	}})
	if err != nil || earlier == nil {
		return r, err
	}
	s.moveChains(earlier, r)
	ended := *earlier // unlike a withdrawal, this sets no bar
	ended.inactive, ended.withdrawn, ended.revision = true, s.time, s.index
	s.delegations.replace(&ended)
	s.deny("the user replaced it with "+r.key(), identity.DelegationHandle(earlier.key()))
	return r, nil
}

// earlierConsent also checks the creator, because an API token can choose any origin.
func (s *state) earlierConsent(people []*principalRow, agent *agentRow, application string) (found *record) {
	origin := ConsentOrigin(application)
	for _, p := range people {
		s.pairOf(p, agent).descend(func(r *record) bool {
			if r.expires > s.time && r.of(agent, p, s.lenders) && r.origin.Value() == origin && identity.SamePerson(r.by.Value(), p.ID) {
				found = r
			}
			return found == nil && r.expires > s.time
		})
	}
	return found
}

// moveChains keeps the user's other installations signed in. A chain never gains a scope or time from a later consent.
func (s *state) moveChains(from, to *record) {
	id := from.key()
	p, _ := s.principals.find(to.principal) // the user's address may have changed
	for _, c := range chainsOf(s.rows(), from.principal) {
		common := c.Scopes.Intersect(identity.Scopes(to.scopes.Value()))
		if c.Delegation == id && common != "" && s.checkChain(c) == nil {
			moved := *c
			moved.Principal, moved.PrincipalGeneration = p.ID, p.Generation
			moved.Delegation, moved.Scopes, moved.Expires = to.key(), common, min(c.Expires, to.expires)
			s.put(tableChains, &moved)
		}
	}
}
