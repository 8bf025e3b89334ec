package main

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
)

const envBrowser = "BROWSER"

var errNoBrowser = errors.New("the browser could not be opened")

// browserCommand returns the program that opens URLs, with its arguments, or nil.
func browserCommand() []string {
	chosen := strings.TrimSpace(os.Getenv(envBrowser))
	switch {
	case chosen != "":
		if _, err := exec.LookPath(chosen); err == nil {
			return []string{chosen} // the path may contain spaces
		}
		return strings.Fields(chosen)
	case os.Getenv("SSH_CONNECTION") != "":
		return nil
	case runtime.GOOS == "darwin":
		return []string{"open"}
	case os.Getenv("DISPLAY") != "" || os.Getenv("WAYLAND_DISPLAY") != "":
		return []string{"xdg-open"}
	}
	return nil
}

// openBrowser reports only a failure. Some programs exit at once, and others outlive the login.
func openBrowser(command []string, address string) <-chan error {
	args := slices.Clone(command[1:])
	if i := slices.Index(args, "%s"); i >= 0 {
		args[i] = address
	} else {
		args = append(args, address)
	}
	failed := make(chan error, 1)
	go func() {
		if err := exec.Command(command[0], args...).Run(); err != nil {
			failed <- fmt.Errorf("%w: %w", errNoBrowser, err)
		}
	}()
	return failed
}

// loginByBrowser receives a code on a loopback port (RFC 8252 section 7.3), and redeems it with PKCE.
func (a *app) loginByBrowser(ctx context.Context, browser []string, issuer string) (string, error) {
	base, err := client.ParseAddress(issuer) // the opener would also accept files and other schemes
	if err != nil {
		return "", fmt.Errorf("reading the cluster's issuer: %w", err)
	}
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return "", fmt.Errorf("%w: %w", errNoBrowser, err)
	}
	callback := &loginCallback{state: rand.Text(), results: make(chan url.Values, 1)}
	server := &http.Server{Handler: callback, ReadTimeout: 10 * time.Second, MaxHeaderBytes: 64 << 10}
	go func() { _ = server.Serve(listener) }()
	defer server.Close()

	verifier := rand.Text() + rand.Text()
	challenge := sha256.Sum256([]byte(verifier))
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	page := base.String() + wire.LoginPage + "?" + url.Values{
		"port": {port}, "state": {callback.state}, "code_challenge": {base64.RawURLEncoding.EncodeToString(challenge[:])},
	}.Encode()
	a.note("Confirm the login in your browser: %s", page)
	a.note("If the browser is on another machine, use `deputy login --device`.")
	select {
	case <-ctx.Done():
		return "", context.Cause(ctx)
	case err := <-openBrowser(browser, page):
		return "", err
	case result := <-callback.results:
		return a.redeemLogin(ctx, result, verifier)
	}
}

func (a *app) redeemLogin(ctx context.Context, result url.Values, verifier string) (secret string, err error) {
	if result.Has("error") {
		return "", errLoginDenied
	}
	err = a.call(ctx, func(ctx context.Context, c *client.Client) error {
		if index, err := strconv.ParseUint(result.Get("index"), 10, 64); err == nil {
			c.Observe(index)
		}
		token, err := c.RedeemLogin(ctx, wire.LoginRedemption{Code: result.Get("code"), Verifier: verifier})
		if err == nil {
			secret = token.AccessToken
		}
		return err
	})
	return secret, err
}

// loginCallback takes the first redirect with the right state. Other requests do not end the login.
type loginCallback struct {
	state   string
	results chan url.Values
}

const callbackPage = `<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark"><title>Return to your terminal · Deputy</title>
<main style="font: 1rem/1.5 system-ui, sans-serif; max-width: 30rem; margin: 4rem auto; padding: 0 1rem">
<h1>Return to your terminal</h1><p>The command line has received your decision. You can close this tab.</p></main></html>
`

func (l *loginCallback) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	if subtle.ConstantTimeCompare([]byte(query.Get("state")), []byte(l.state)) != 1 {
		http.Error(w, "This link belongs to another login. Open the link that your terminal shows.", http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Length", strconv.Itoa(len(callbackPage)))
	w.Header().Set("Cache-Control", "no-store")
	fmt.Fprint(w, callbackPage)
	_ = http.NewResponseController(w).Flush() // the server closes once it has the result
	select {
	case l.results <- query:
	default:
	}
}
