package oauth

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// documentInterval is the least time between two fetches of a document, because anonymous requests cause them.
const documentInterval = 5 * time.Minute

// clientDocuments holds this node's last good copy of each client's document.
type clientDocuments struct {
	mu      sync.Mutex
	byAgent map[string]*clientDocument
}

type clientDocument struct {
	revision uint64 // of the agent; a change discards the copy

	mu      sync.Mutex // held during a fetch
	client  *identity.OAuthClient
	checked identity.Instant
}

func (d *clientDocuments) of(agent *identity.Agent) *clientDocument {
	d.mu.Lock()
	defer d.mu.Unlock()
	if known := d.byAgent[agent.Name]; known != nil && known.revision == agent.Revision {
		return known
	}
	if d.byAgent == nil || len(d.byAgent) > fsm.MaxOAuthClients {
		d.byAgent = map[string]*clientDocument{}
	}
	d.byAgent[agent.Name] = &clientDocument{revision: agent.Revision, client: agent.Client, checked: agent.Updated}
	return d.byAgent[agent.Name]
}

// currentClient returns the agent's registration with the latest good document.
func (a *handlers) currentClient(agent *identity.Agent, now identity.Instant) *identity.OAuthClient {
	if agent.Client.URL == "" || agent.Client.Pasted {
		return agent.Client
	}
	d := a.documents.of(agent)
	d.mu.Lock()
	defer d.mu.Unlock()
	if now.Sub(d.checked) < documentInterval {
		return d.client
	}
	d.checked = now
	fetched, err := a.FetchClientDocument(*agent.Client)
	if err == nil && fetched.Confidential != agent.Client.Confidential {
		err = errors.New("its token_endpoint_auth_method has changed; remove the client and add it again")
	}
	if err != nil {
		a.Logger.Warn("a client's document is not usable; keeping the last good one", "agent", agent.Name, "error", err)
		return d.client
	}
	d.client = fetched
	return fetched
}

// storeDocument replicates a changed document, so that it survives restarts. It runs at the leader.
func (a *handlers) storeDocument(c *api.Call, r *authorization) error {
	if stored := r.agent.Client; stored.DisplayName == r.client.DisplayName && slices.Equal(stored.RedirectURIs, r.client.RedirectURIs) {
		return nil
	}
	body := fsm.PutOAuthClient{Name: r.agent.Name, Client: *r.client, IfRevision: r.agent.Revision}
	_, err := a.Commit(c, fsm.Command{Time: a.Now(), By: a.NodeID, Body: body})
	if identity.CodeOf(err) == identity.CodeConflict { // another request was first
		return nil
	}
	return err
}
