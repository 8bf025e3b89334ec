package login

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/web"
)

// leaveForProvider starts the authorization code flow with PKCE (OpenID Connect Core section 3.1).
func leaveForProvider(r *web.Request, id, next string) error {
	provider, err := findProvider(r, id)
	if err != nil {
		return err
	}
	target, err := url.Parse(provider.AuthorizationEndpoint)
	if err != nil {
		return fmt.Errorf("reading the authorization endpoint of %s: %w", provider.ID, err)
	}
	a, err := startAttempt(r, provider.ID, next)
	if err != nil {
		return err
	}
	challenge := sha256.Sum256([]byte(a.verifier))
	query := target.Query()
	for name, value := range map[string]string{
		"response_type": "code", "client_id": provider.ClientID, "scope": string(provider.Scopes),
		"redirect_uri": r.PublicURL(wire.SignInCallbackPath), "state": a.state, "nonce": a.nonce,
		"code_challenge": base64.RawURLEncoding.EncodeToString(challenge[:]), "code_challenge_method": "S256",
	} {
		query.Set(name, value)
	}
	target.RawQuery = query.Encode()
	return r.Leave(target.String(), provider.Name)
}

func findProvider(r *web.Request, id string) (*wire.SignInProvider, error) {
	ways, err := r.API.SignInProviders(r.Context())
	if err != nil {
		return nil, err
	}
	for _, p := range ways.Providers {
		if p.ID == id && p.Down != "" {
			return nil, &web.Problem{Status: http.StatusServiceUnavailable, Title: p.Name + " is unavailable", Hint: "Try again in a minute."}
		} else if p.ID == id {
			return &p, nil
		}
	}
	return nil, notSignedIn("This identity provider is no longer offered.")
}

func callback(r *web.Request) error {
	a, ok := takeAttempt(r, r.FormValue("state"))
	if !ok {
		return &web.Problem{
			Status: http.StatusBadRequest, Title: "This sign-in cannot continue",
			Detail: "It is already finished, is older than " + web.Duration(attemptLifetime) + ", or began in another browser.",
			Hint:   "Start again. If this keeps happening, allow cookies for this site.", Action: "Start again",
		}
	}
	if err := redeem(r, a); err != nil {
		return renderSignIn(r, a.next, err)
	}
	return nil
}

func redeem(r *web.Request, a attempt) error {
	provider, err := findProvider(r, a.provider)
	if err != nil {
		return err
	}
	switch {
	case (provider.IssRequired || r.Form.Has("iss")) && r.FormValue("iss") != provider.Issuer: // RFC 9207 section 2.4
		return notSignedIn("The response did not come from " + provider.Name + ".")
	case r.Form.Has("error") || r.FormValue("code") == "":
		return notSignedIn(fmt.Sprintf("%s returned: %.300s", provider.Name, cmp.Or(r.FormValue("error_description"), r.FormValue("error"), "no code")))
	}
	return signIn(r, "", wire.SignInRequest{
		Provider: a.provider, Code: r.FormValue("code"), Verifier: a.verifier, Nonce: a.nonce, RedirectURI: r.PublicURL(wire.SignInCallbackPath),
	}, a.next)
}

func notSignedIn(detail string) error {
	return &web.Problem{Status: http.StatusBadRequest, Title: "The sign-in failed", Detail: detail, Hint: "Try again below."}
}
