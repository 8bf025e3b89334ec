package mcp

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"strings"

	"github.com/deputy-id/deputy/gateway/guard"
)

// Purposes of a seal. One kind of id never passes as another.
const (
	sealSession    = "session"
	sealURLSession = "session with URL elicitation" // every gateway thus knows the client's capability
	sealEvent      = "event"
	sealTask       = "task"
)

const sealBytes = 16

// owner is the agent and user that sessions and tasks belong to. It stays the same when a token is renewed.
type owner struct{ agent, subject, principal string }

func ownerOf(caller *guard.Caller) owner {
	return owner{caller.Claims.ClientID, caller.Claims.Subject, caller.Claims.Principal()}
}

// seal binds a server's id to its owner and route. The server sees only the gateway's secret, so it cannot separate agents.
func (e *Enforcer) seal(caller *guard.Caller, purpose, id string) string {
	if e.key == nil {
		return id
	}
	o, text := ownerOf(caller), make([]byte, 0, 256)
	for _, part := range []string{purpose, e.route.Application, e.route.Path, o.agent, o.subject, o.principal, id} {
		text = append(append(text, part...), 0) // only the last part can contain NUL
	}
	mac := hmac.New(sha256.New, e.key)
	mac.Write(text)
	return id + "." + base64.RawURLEncoding.EncodeToString(mac.Sum(text[:0])[:sealBytes])
}

func (e *Enforcer) unseal(caller *guard.Caller, purpose, sealed string) (id string, ok bool) {
	if e.key == nil {
		return sealed, true
	}
	id = sealed[:max(0, strings.LastIndexByte(sealed, '.'))]
	return id, hmac.Equal([]byte(sealed), []byte(e.seal(caller, purpose, id)))
}
