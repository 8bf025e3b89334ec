package login

import (
	"crypto/rand"
	"encoding/base64"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/deputy-id/deputy/web"
)

const (
	attemptPrefix   = "attempt-"
	attemptLifetime = 10 * time.Minute

	maxAttempts     = 8
	maxAttemptBytes = 4000 // browsers drop a cookie above 4,096 bytes
	maxAttemptsSize = 6000 // of all attempts; nginx refuses a header line above 8 KiB
)

// attempt is a sign-in that waits for the provider. Each has its own cookie, so tabs do not disturb each other and any node
// can finish it. The cookie is not encrypted: it holds only this browser's own secrets.
type attempt struct{ state, provider, nonce, verifier, next string }

// startAttempt stores a new attempt, and drops the oldest ones beyond the limits.
func startAttempt(r *web.Request, provider, next string) (attempt, error) {
	a := attempt{state: rand.Text(), provider: provider, nonce: rand.Text(), verifier: rand.Text() + rand.Text(), next: next}
	value := base64.RawURLEncoding.EncodeToString([]byte(strings.Join([]string{a.provider, a.nonce, a.verifier, a.next}, " ")))
	if len(value) > maxAttemptBytes {
		return a, &web.Problem{
			Status: http.StatusBadRequest, Title: "The link that brought you here is too long", Hint: "The program that opened it must use a shorter state.",
		}
	}
	count, size := 1, len(value)
	for _, name := range slices.Backward(r.CookieNames(attemptPrefix)) {
		if count, size = count+1, size+len(r.CookieValue(name)); count > maxAttempts || size > maxAttemptsSize {
			r.SetCookie(name, "", 0)
		}
	}
	r.SetCookie(attemptPrefix+a.state, value, attemptLifetime)
	return a, nil
}

// takeAttempt finds this browser's attempt with the state, and deletes it.
func takeAttempt(r *web.Request, state string) (attempt, bool) {
	value, err := base64.RawURLEncoding.DecodeString(r.CookieValue(attemptPrefix + state))
	parts := strings.SplitN(string(value), " ", 4)
	if err != nil || len(parts) != 4 {
		return attempt{}, false
	}
	r.SetCookie(attemptPrefix+state, "", 0)
	return attempt{state: state, provider: parts[0], nonce: parts[1], verifier: parts[2], next: web.ReturnPath(parts[3])}, true
}
