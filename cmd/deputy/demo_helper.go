package main

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"html/template"
	"net"
	"net/http"
	"net/url"
	"strconv"

	"github.com/deputy-id/deputy/client"
)

const (
	helperAgent = "mail-helper"

	// Browsers send cookies to every port of a host, so the helper keeps its own below this path.
	helperPath     = "/mail-helper"
	helperCallback = helperPath + "/callback"
)

const helperPage = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Mail Helper</title>
<link rel="icon" href="{{.Deputy}}/console/assets/icon.svg">
<link rel="stylesheet" href="{{.Deputy}}/console/assets/deputy.css">
<body class="narrow"><main><div class="card stack">
<div><h1>Mail Helper</h1><p class="muted">This example agent searches your mail for “invoice”, through Deputy's gateway.</p></div>
{{if .Failure}}
<div class="notice bad"><strong>It cannot read your mail</strong><p>{{.Failure}}</p></div>
<p class="actions"><a class="button primary" href="/">Ask for access again</a></p>
{{else}}
<div class="notice good"><strong>It has called search_messages for you</strong><p>{{.Result}}</p></div>
<p>Now take its access back in My agents. Then return here and search again.</p>
<p class="actions"><a class="button" href="">Search again</a><a class="button primary" href="{{.Deputy}}/console/me" target="_blank">Open My agents</a></p>
{{end}}
</div></main></body>
</html>`

// mailHelper is the demo's OAuth client. It gets a user's consent as an MCP client does, and has no other credential.
type mailHelper struct {
	demo   *demo
	server *http.Server
	client *client.Client
	page   *template.Template
}

func (h *mailHelper) url() string { return "http://" + h.server.Addr }

// serveMailHelper listens on the port after the gateway's, or else on a free one.
func (d *demo) serveMailHelper() (*mailHelper, error) {
	anonymous, err := client.New(client.Options{Addresses: []string{d.nodes[0].url()}})
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(d.gateway.port+1))
	if err != nil {
		if listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			return nil, fmt.Errorf("starting the example agent: %w", err)
		}
	}
	mux := http.NewServeMux()
	h := &mailHelper{
		demo: d, client: anonymous, page: template.Must(template.New("").Parse(helperPage)),
		server: &http.Server{Addr: listener.Addr().String(), Handler: mux, ReadHeaderTimeout: readyTimeout},
	}
	mux.HandleFunc("GET /{$}", h.askForConsent)
	mux.HandleFunc("GET "+helperCallback, h.redeem)
	mux.HandleFunc("GET "+helperPath, h.search)
	go func() { _ = h.server.Serve(listener) }() // it ends at Close
	return h, nil
}

// registerHelper lets the helper ask users for consent. Like the gateway, that needs format 2.
func (s *story) registerHelper() {
	if !s.gateway.running() {
		return
	}
	s.run(1, nil, "application update gmail --describe-scope", "gmail.read=Read and search your mail")
	s.activate("agent", helperAgent)
	s.run(1, nil, "client add "+helperAgent+" --scope gmail.read --redirect-uri "+s.helper.url()+helperCallback+" --display-name", "Mail Helper")
	s.printStep("%s is registered as a client that asks users for consent in a browser", helperAgent)
}

func (h *mailHelper) askForConsent(w http.ResponseWriter, r *http.Request) {
	if r.Host != h.server.Addr { // a cookie for localhost would not reach the callback
		http.Redirect(w, r, h.url(), http.StatusSeeOther)
		return
	}
	state, verifier := rand.Text(), rand.Text()+rand.Text()
	challenge := sha256.Sum256([]byte(verifier))
	setHelperCookie(w, "verifier-"+state, verifier, 3600)
	http.Redirect(w, r, h.demo.nodes[0].url()+"/oauth2/authorize?"+url.Values{
		"response_type": {"code"}, "client_id": {helperAgent}, "redirect_uri": {h.url() + helperCallback}, "state": {state},
		"scope": {"gmail.read"}, "resource": {h.demo.gateway.url() + mailboxPath},
		"code_challenge": {base64.RawURLEncoding.EncodeToString(challenge[:])}, "code_challenge_method": {"S256"},
	}.Encode(), http.StatusSeeOther)
}

func (h *mailHelper) redeem(w http.ResponseWriter, r *http.Request) {
	verifier, err := r.Cookie("verifier-" + r.FormValue("state"))
	if err != nil {
		h.show(w, "", errors.New("this request is finished, or began in another browser"))
		return
	}
	setHelperCookie(w, verifier.Name, "", -1)
	if refusal := cmp.Or(r.FormValue("error_description"), r.FormValue("error")); refusal != "" {
		h.show(w, "", errors.New(refusal))
		return
	}
	token, err := h.client.RedeemCode(r.Context(), client.Credentials{ID: helperAgent},
		client.AuthorizationCode{Code: r.FormValue("code"), Verifier: verifier.Value, RedirectURI: h.url() + helperCallback})
	if err != nil {
		h.show(w, "", err)
		return
	}
	setHelperCookie(w, "token", token.AccessToken, int(token.ExpiresIn))
	http.Redirect(w, r, helperPath, http.StatusSeeOther)
}

func (h *mailHelper) search(w http.ResponseWriter, r *http.Request) {
	token, err := r.Cookie("token")
	if err != nil {
		h.askForConsent(w, r)
		return
	}
	s := &story{demo: h.demo, ctx: r.Context()}
	call := s.callTool(token.Value, "search_messages", "invoice", http.StatusOK)
	defer call.close()
	result := call.result()
	if call.status == http.StatusUnauthorized {
		s.failure = errors.New("the gateway refused its token: the access was taken back or has ended")
	}
	h.show(w, result, s.failure)
}

func (h *mailHelper) show(w http.ResponseWriter, result string, failure error) {
	w.Header().Set("Cache-Control", "no-store")
	_ = h.page.Execute(w, map[string]any{"Deputy": h.demo.nodes[0].url(), "Result": result, "Failure": failure}) // it fails only if the browser has left
}

func setHelperCookie(w http.ResponseWriter, name, value string, seconds int) {
	http.SetCookie(w, &http.Cookie{Name: name, Value: value, Path: helperPath, MaxAge: seconds, HttpOnly: true, SameSite: http.SameSiteLaxMode})
}
