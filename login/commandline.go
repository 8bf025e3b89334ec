package login

import (
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/web"
)

// commandLinePage is the data of both pages that confirm `deputy login`.
type commandLinePage struct {
	Renew string // path of a new sign-in, which restores lapsed roles
}

func newCommandLinePage(r *web.Request) commandLinePage {
	return commandLinePage{Renew: web.LoginFor(r.URL.RequestURI())}
}

func showDevice(r *web.Request) error {
	// The code must not be a QueryField, or one click would complete a phishing attempt (RFC 8628 section 5.4).
	return r.Render("device.html", newCommandLinePage(r))
}

func decideDevice(r *web.Request) error {
	d := wire.LoginDecision{UserCode: r.PostFormValue("user_code"), Allow: r.PostFormValue("decision") == "allow"}
	if d.UserCode == "" && !d.Allow {
		return r.Redirect(web.HomePath)
	}
	if _, err := r.API.DecideLogin(r.Context(), d); err != nil {
		if fields := r.Explain(err).Fields; len(fields) > 0 {
			err = web.Invalid("user_code", fields[0].Detail)
		}
		return r.Reject(err, "device.html", newCommandLinePage(r))
	}
	return r.Redirect(wire.DevicePage + "?allowed=" + strconv.FormatBool(d.Allow))
}

// loopbackCallback returns the command line's address. The link chooses only the port, so a code never leaves the machine.
func loopbackCallback(query url.Values) (string, error) {
	const challengeLength, maxState = 43, 256
	port, err := strconv.ParseUint(query.Get("port"), 10, 16)
	state := query.Get("state")
	if err != nil || port < 1024 || state == "" || len(state) > maxState || len(query.Get("code_challenge")) != challengeLength {
		return "", &web.Problem{Status: http.StatusBadRequest, Title: "This link is incomplete", Hint: "Copy the whole link from your terminal, or run deputy login again."}
	}
	return fmt.Sprintf("http://127.0.0.1:%d/callback?state=%s", port, url.QueryEscape(state)), nil
}

func showLoopbackLogin(r *web.Request) error {
	if _, err := loopbackCallback(r.URL.Query()); err != nil {
		return err
	}
	return r.Render("cli.html", newCommandLinePage(r))
}

func decideLoopbackLogin(r *web.Request) error {
	const name = "the command line"
	callback, err := loopbackCallback(r.URL.Query())
	if err != nil {
		return err
	}
	if r.PostFormValue("decision") != "allow" {
		return r.Leave(callback+"&error=access_denied", name)
	}
	allowed, err := r.API.DecideLogin(r.Context(), wire.LoginDecision{Challenge: r.URL.Query().Get("code_challenge"), Allow: true})
	if err != nil {
		return r.Reject(err, "cli.html", newCommandLinePage(r))
	}
	return r.Leave(fmt.Sprintf("%s&code=%s&index=%d", callback, url.QueryEscape(allowed.Code), allowed.Index), name)
}
