package console

import (
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

func personActivation(r *web.Request, id string) partyAction {
	return partyAction{
		Title: "Activate " + id, Button: "Activate", Back: personPath(id),
		Effect:  "The person can sign in and delegate again. Withdrawn delegations and revoked tokens do not return.",
		Command: web.Command("principal", "activate", id),
		change: func(string) error {
			_, err := r.API.PatchPrincipal(r.Context(), id, wire.PrincipalUpdate{Status: identity.StatusActive})
			return err
		},
	}
}

func personDeletion(r *web.Request, id string) partyAction {
	return partyAction{
		Title: "Delete " + id, Button: "Delete person", Back: personPath(id), Reason: true, Danger: true, Retype: id,
		Effect: "This deletes the person with all their addresses, and revokes their agents' tokens. You cannot undo it. " +
			"To keep the person from signing in again, stop them instead.",
		Command: web.Command("principal", "delete", id),
		stop:    func(reason string) (*wire.Deleted, error) { return r.API.DeletePrincipal(r.Context(), id, reason) },
	}
}

func personSignOut(r *web.Request, id string) partyAction {
	return partyAction{
		Title: "Sign out " + id, Button: "End all sign-ins", Back: personPath(id) + "?tab=sign-ins", Danger: true,
		Effect:  "This ends the person's sign-ins in all browsers and terminals. Their delegations and their agents' sessions continue.",
		Command: web.Command("principal", "sign-out", id),
		change: func(string) error {
			_, err := r.API.EndSignIns(r.Context(), id)
			return err
		},
	}
}

func personLinkDecision(r *web.Request, id string) partyAction {
	link := wire.LinkResolution{Subject: r.FormValue("subject"), Decision: r.FormValue("decision")}
	action := partyAction{
		Title: "Decide on the claim to " + id, Back: personPath(id), Danger: true,
		change: func(string) error {
			_, err := r.API.ResolveLink(r.Context(), id, link)
			return err
		},
	}
	switch link.Decision {
	case "same-person":
		action.Button, action.Effect = "Replace the account", "replaces the linked account and keeps its delegations. The old account's sign-ins end."
	case "new-person":
		action.Button = "Reassign the address"
		action.Effect = "gets the address. Its delegations, sessions, groups and suspension end. Check the policies that name the address."
	default:
		link.Decision, action.Button, action.Effect = "reject", "Reject the claim", "gets no access, and Deputy forgets its claim."
	}
	action.Effect = "Account " + link.Subject + " " + action.Effect
	action.Command = web.Command("principal", "link", id, "--subject", link.Subject, "--decision", link.Decision)
	return action
}
