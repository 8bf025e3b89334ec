package fsm

import "github.com/deputy-id/deputy/identity"

// The subject of a token is a person or, where an agent runs for no user, the agent. Services that look at sub alone take
// the one for the other where both have the same id (RFC 9068 section 5), so that no new ones get it. Before format 2 they
// did: those stay as they are, and Subjects names them.

// freeForPrincipal refuses a principal with the id of an agent.
func (s *state) freeForPrincipal(id string) *identity.Error {
	if _, taken := s.agents.find(id); taken && s.format >= 2 {
		return identity.Errorf(identity.CodeAlreadyExists, "%q is the id of an agent, and tokens for a principal of that id would look like the agent's own", id).
			WithHint("name the person by an e-mail address, or by what the identity provider has as sub")
	}
	return nil
}

// freeForAgent refuses an agent with the id of a principal.
func (s *state) freeForAgent(name string) *identity.Error {
	if _, taken := s.principals.find(name); taken && s.format >= 2 {
		return identity.Errorf(identity.CodeAlreadyExists, "%q is the id of a principal, and the agent's own tokens would look like those for the principal", name).
			WithHint("choose another name for the agent")
	}
	return nil
}

// AmbiguousSubjects returns the first ids that an agent and a principal share, up to limit.
func (v *View) AmbiguousSubjects(limit int) (ids []string) {
	for after := ""; len(ids) < limit; {
		page := v.Agents(after, 1000)
		if len(page) == 0 {
			break
		}
		for _, agent := range page {
			if _, shared := v.Principal(agent.Name); shared && len(ids) < limit {
				ids = append(ids, agent.Name)
			}
		}
		after = page[len(page)-1].Name
	}
	return ids
}
