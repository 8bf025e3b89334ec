package login

import (
	"crypto/rand"
	"net/http"
	"slices"
	"strconv"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/web"
)

type consentPage struct {
	*wire.ConsentPrompt
	Query  string
	FormID string // makes a second click return the same redirect
}

// showConsent checks the request before the sign-in, so that a user does not sign in only to see an error.
func showConsent(r *web.Request) error {
	request, err := r.API.AuthorizationRequest(r.Context(), r.URL.RawQuery)
	if err != nil {
		problem := r.Explain(err)
		if problem.Link == "" && problem.Status < http.StatusInternalServerError {
			problem.Title = "This program cannot ask for access"
		}
		return problem
	}
	if request.Prompt == nil {
		return r.Leave(request.Redirect, "the program")
	}
	if err := r.RequireSignIn(); err != nil {
		return err
	}
	if r.Me.PrincipalID == "" {
		return &web.Problem{
			Status: http.StatusForbidden, Title: "Only a person can give consent", Detail: "You are signed in with an API token.",
			Action: "Sign in as a person", Link: r.PublicURL(web.LoginFor(r.Here())),
		}
	}
	slices.Reverse(request.Prompt.Durations) // the first option is the default
	return r.Render("consent.html", consentPage{request.Prompt, r.URL.RawQuery, rand.Text()})
}

func decideConsent(r *web.Request) error {
	decision := wire.ConsentDecision{Query: r.PostFormValue("query"), FormID: r.PostFormValue("form_id"), Allow: r.PostFormValue("decision") == "allow"}
	if r.PostFormValue("person") != r.Me.Person {
		return &web.Problem{
			Status: http.StatusConflict, Title: "You are now signed in as " + r.Me.Name, Detail: "That page was for another account. Nothing was allowed.",
			Action: "Review the request", Link: r.PublicURL(consentPath + "?" + decision.Query),
		}
	}
	var err error
	if decision.Duration, err = strconv.ParseInt(r.PostFormValue("duration"), 10, 64); decision.Allow && (err != nil || decision.Duration <= 0) {
		return web.Invalid("duration", "must be one of the offered durations")
	}
	result, err := r.API.DecideConsent(r.Context(), decision)
	if err != nil {
		return err
	}
	return r.Leave(result.Redirect, "the program")
}
