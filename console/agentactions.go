package console

import (
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/web"
)

func agentActivation(r *web.Request, id string) partyAction {
	return partyAction{
		Title: "Activate " + id, Button: "Activate", Back: agentPath(id), Reason: true,
		Effect:  "The agent can start sessions again with its existing credentials. Revoked tokens stay revoked.",
		Command: web.Command("agent", "activate", id),
		change: func(reason string) error {
			_, err := r.API.AgentLifecycle(r.Context(), id, client.Activate, reason)
			return err
		},
	}
}

func agentPairActivation(r *web.Request, id string) partyAction {
	principal := r.PathValue("principal")
	return partyAction{
		Title: "Activate " + id + " for " + principal, Button: "Activate", Back: agentPath(id) + "?tab=delegations", Reason: true,
		Effect:  "The person can delegate to this agent again. Withdrawn delegations stay withdrawn.",
		Command: web.Command("agent", "activate", id, "--principal", principal),
		change: func(reason string) error {
			_, err := r.API.ActivatePair(r.Context(), id, principal, reason)
			return err
		},
	}
}

func agentDeactivation(r *web.Request, id string) partyAction {
	return partyAction{
		Title: "Deactivate " + id, Button: "Deactivate", Back: agentPath(id), Reason: true, Danger: true,
		Effect:  "This retires the agent. Its sessions end, and it gets no tokens until it is activated again.",
		Command: web.Command("agent", "deactivate", id),
		stop: func(reason string) (*wire.Deleted, error) {
			status, err := r.API.AgentLifecycle(r.Context(), id, client.Deactivate, reason)
			if err != nil {
				return nil, err
			}
			return &wire.Deleted{Known: true, Index: status.Index, Stop: status.Stop}, nil
		},
	}
}

func agentDeletion(r *web.Request, id string) partyAction {
	return partyAction{
		Title: "Delete " + id, Button: "Delete agent", Back: agentPath(id), Reason: true, Danger: true, Retype: id,
		Effect:  "This deletes the agent and its credentials, and revokes all its tokens. You cannot undo it. Audit records remain.",
		Command: web.Command("agent", "delete", id),
		stop:    func(reason string) (*wire.Deleted, error) { return r.API.DeleteAgent(r.Context(), id, reason) },
	}
}

func agentCredentialRevocation(r *web.Request, id string) partyAction {
	credential := r.PathValue("credential")
	return partyAction{
		Title: "Revoke a credential of " + id, Button: "Revoke credential", Back: agentPath(id) + "?tab=credentials", Reason: true, Danger: true,
		Effect:  "This deletes " + credential + " and revokes all tokens that were requested with it. You cannot undo it.",
		Command: web.Command("agent", "credential", "revoke", id, credential),
		stop: func(reason string) (*wire.Deleted, error) {
			return r.API.RevokeAgentCredential(r.Context(), id, credential, reason)
		},
	}
}
