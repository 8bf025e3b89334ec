package login

import (
	"net/http"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/web"
)

type signInPage struct {
	wire.SignInProviders
	Return    string
	OpenToken bool // the token form is the only way, or the user has chosen it
}

func showSignIn(r *web.Request) error { return renderSignIn(r, r.FormValue("return"), nil) }

// renderSignIn shows the ways to sign in, and why the last one failed. It never continues by itself, so it cannot loop.
func renderSignIn(r *web.Request, next string, failure error) error {
	ways, err := r.API.SignInProviders(r.Context())
	if err != nil {
		return err
	}
	usable := len(ways.DemoPeople) > 0
	for _, provider := range ways.Providers {
		usable = usable || provider.Down == ""
	}
	page := signInPage{*ways, web.ReturnPath(next), !usable || r.PostForm.Has("token")}
	if failure != nil {
		return r.Reject(failure, "signin.html", page)
	}
	return r.Render("signin.html", page)
}

func startSignIn(r *web.Request) (err error) {
	next := web.ReturnPath(r.FormValue("return"))
	switch {
	case r.PostForm.Has("provider"):
		err = leaveForProvider(r, r.PostFormValue("provider"), next)
	case r.PostForm.Has("person"):
		err = signIn(r, "", wire.SignInRequest{DemoPerson: r.PostFormValue("person")}, next)
	default:
		err = signInWithToken(r, strings.TrimSpace(r.PostFormValue("token")), next)
	}
	if err != nil {
		return renderSignIn(r, next, err)
	}
	return nil
}

func signInWithToken(r *web.Request, token, next string) error {
	if token == "" || strings.ContainsFunc(token, func(c rune) bool { return c <= ' ' || c > '~' }) {
		return web.Invalid("token", "paste one API token, without other text")
	}
	err := signIn(r, token, wire.SignInRequest{}, next)
	if r.Unauthenticated(err) {
		return web.Invalid("token", "this token is unknown, deleted or expired")
	}
	return err
}

func signIn(r *web.Request, token string, request wire.SignInRequest, next string) error {
	if err := r.UseToken(token); err != nil {
		return err
	}
	path, _, _ := strings.Cut(next, "?")
	request.Label = "browser"
	request.ForConsent = request.DemoPerson != "" || path == consentPath || path == wire.DevicePage || path == wire.LoginPage ||
		strings.HasPrefix(path, approvalsPath+"/") || strings.HasPrefix(path, stopsPath+"/")
	created, err := r.API.SignIn(r.Context(), request)
	if err != nil {
		return err
	}
	if created.Secret == "" {
		r.ForgetSignIn() // an earlier user's sign-in must not pass to this one
		return r.Render("visitor.html", created.Me)
	}
	r.API.Observe(created.Index)
	r.KeepSignIn(created.Secret, created.Me.ExpiresAt.Time())
	return r.Redirect(next)
}

// signOut clears the cookie even if the cluster is down, because the user may be leaving a shared computer.
func signOut(r *web.Request) error {
	r.ForgetSignIn()
	if r.HasSignIn() {
		if _, err := r.API.SignOut(r.Context()); err != nil && !r.Unauthenticated(err) {
			return &web.Problem{
				Status: http.StatusServiceUnavailable, Title: "This browser is signed out",
				Detail: "The cluster did not confirm it, so a stolen copy of the sign-in could work until it expires.",
				Hint:   "If you suspect one, ask an admin to end your sign-ins.",
			}
		}
	}
	return r.Redirect(web.LoginPath + "?signed_out=1")
}
