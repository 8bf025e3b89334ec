package fsm

import (
	"github.com/tidwall/btree"

	"github.com/deputy-id/deputy/identity"
)

// MaxOAuthClients bounds the clients, because a lookup by URL visits each of them.
const MaxOAuthClients = 1000

// OAuthClient finds a client's agent by its name or URL.
func (v *View) OAuthClient(id string) (*identity.Agent, bool) {
	agent, ok := v.Agent(id)
	if !ok {
		agent, ok = v.Agent(clientWithURL(treesOf(v).clientURLs, id))
	}
	return agent, ok && agent.Client != nil
}

// OAuthClients lists the clients' agents by name, strictly after the one given.
func (v *View) OAuthClients(after string, limit int) []*identity.Agent {
	return page(treesOf(v).clientURLs, after, limit, func(c clientURL) *identity.Agent {
		agent, _ := v.Agent(c.agent)
		return agent
	})
}

// clientURL is an entry in the index of the agents that are clients. The URL may be empty.
type clientURL struct{ agent, url string }

func clientWithURL(clients *btree.BTreeG[named[clientURL]], url string) (agent string) {
	if url == "" {
		return ""
	}
	clients.Scan(func(c named[clientURL]) bool {
		if c.value.url == url {
			agent = c.key
		}
		return agent == ""
	})
	return agent
}

func (s *state) indexClient(row *agentRow) {
	if row.Client != nil {
		s.clientURLs.set(named[clientURL]{row.Name, clientURL{row.Name, row.Client.URL}})
	}
}

func (s *state) unindexClient(name string) { s.clientURLs.delete(named[clientURL]{key: name}) }

func (s *state) putOAuthClient(b PutOAuthClient) (*identity.Agent, *identity.Error) {
	if other := clientWithURL(s.clientURLs.work, b.Client.URL); other != "" && other != b.Name {
		return nil, identity.Errorf(identity.CodeAlreadyExists, "the URL belongs to client %s", other).WithHint("update or remove that client")
	}
	if _, known := find(s.clientURLs.work, b.Name); !known && s.clientURLs.len() >= MaxOAuthClients {
		return nil, limitReached("OAuth clients", MaxOAuthClients)
	}
	if b.Create != nil {
		agent := *b.Create
		agent.Name, agent.Client = b.Name, &b.Client
		return s.createAgent(CreateAgent{Agent: agent})
	}
	row, err := s.agent(b.Name)
	if err != nil {
		return nil, err
	}
	if err := unchangedSince(b.IfRevision, row.Revision, "agent", row.Name); err != nil {
		return nil, err
	}
	if old := row.Client; old != nil && (old.URL != b.Client.URL || old.Confidential != b.Client.Confidential) {
		return nil, identity.Errorf(identity.CodeConflict, "the URL and the authentication of client %s can't change, because its refresh tokens depend on them", b.Name).
			WithHint("remove it first, which signs its users out: deputy client remove %s", b.Name)
	}
	row.Client = &b.Client
	return s.putAgent(row), nil
}

func (s *state) deleteOAuthClient(b DeleteOAuthClient) (*AgentChange, *identity.Error) {
	row, err := s.agent(b.Name)
	if err != nil || row.Client == nil {
		return nil, notFound("client", b.Name)
	}
	if err := unchangedSince(b.IfRevision, row.Revision, "agent", row.Name); err != nil {
		return nil, err
	}
	row.Client = nil
	s.unindexClient(row.Name)
	handles := s.endGeneration(row, b.Reason)
	return &AgentChange{Agent: s.putAgent(row), Handles: handles}, nil
}
