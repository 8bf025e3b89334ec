package console

import (
	"crypto/rand"
	"encoding/json"
	"net/url"
	"strings"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

func (p *agentPage) arrangeCredentials(r *web.Request) {
	rows := web.Arrange(r, p.Agent.Credentials, web.Columns[wire.Credential]{
		"id":      func(c wire.Credential) string { return c.ID },
		"kind":    func(c wire.Credential) string { return string(c.Kind) },
		"source":  func(c wire.Credential) string { return c.Subject + " " + c.Issuer + " " + c.JWKSURI },
		"created": func(c wire.Credential) string { return c.CreatedAt.String() },
		"expires": func(c wire.Credential) string {
			if c.ExpiresAt.IsZero() {
				return "never"
			}
			return c.ExpiresAt.String()
		},
	})
	p.Credentials, p.Next = rows.Items, rows.Next
}

// agentCredentialForm has an idempotency key, so that a reload of the secret's page creates no second credential.
func agentCredentialForm(r *web.Request) map[string]string {
	return map[string]string{"ID": r.PathValue("id"), "Key": rand.Text()}
}

func showNewAgentCredential(r *web.Request) error {
	return r.Render("agent-credential.html", agentCredentialForm(r))
}

func createAgentCredential(r *web.Request) error {
	var created *wire.NewCredential
	r.PostForm.Set("kind", r.URL.Query().Get("kind")) // a link chooses the tab, but must not supply keys
	request, err := agentCredentialRequest(r.PostForm)
	if err == nil {
		ctx := client.With(r.Context(), func(call *client.Request) { call.IdempotencyKey = r.PostFormValue("key") })
		created, err = r.API.CreateAgentCredential(ctx, r.PathValue("id"), request)
	}
	switch {
	case err != nil:
		return r.Reject(err, "agent-credential.html", agentCredentialForm(r))
	case created.Kind == identity.CredentialSecret:
		return r.Render("agent-secret.html", created)
	}
	return r.Redirect(agentPath(created.ClientID) + "?tab=credentials")
}

func agentCredentialRequest(form url.Values) (wire.CredentialRequest, error) {
	text := func(name string) string { return strings.TrimSpace(form.Get(name)) }
	request := wire.CredentialRequest{JWKS: json.RawMessage(text("jwks")), JWKSURI: text("jwks_uri"), Issuer: text("issuer"), Subject: text("subject")}
	// The API derives the kind from the fields, so it would create a secret from an empty form.
	switch {
	case text("kind") == "keys" && len(request.JWKS) == 0 && request.JWKSURI == "":
		return request, web.Invalid("jwks", "enter the public keys or their URL")
	case text("kind") == "workload" && request.Subject == "":
		return request, web.Invalid("subject", "enter the sub claim of the platform's tokens")
	case len(request.JWKS) > 0 && !json.Valid(request.JWKS):
		return request, web.Invalid("jwks", "enter a JWK or a JWK set as JSON")
	case text("expires_at") == "":
		return request, nil
	}
	day, err := time.Parse(time.DateOnly, text("expires_at"))
	if err != nil || day.Unix() <= 0 {
		return request, web.Invalid("expires_at", "enter a future date as YYYY-MM-DD")
	}
	request.ExpiresAt = identity.InstantOf(day)
	return request, nil
}
