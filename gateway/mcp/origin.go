package mcp

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/identity"
)

// maxOriginTool keeps a task's id short enough for a header.
const maxOriginTool = 256

// origin describes the call that started a task. The task's id carries it to other processes. It is zero if unknown.
type origin struct{ generations, scope, tool string }

// Generations returns the handles that a stop of the agent or user replaces. They reveal a stop that this process has missed.
func Generations(ancestry []identity.Handle) []identity.Handle {
	return slices.DeleteFunc(slices.Clone(ancestry), func(h identity.Handle) bool { return !strings.Contains(string(h), "#") })
}

func hashGenerations(caller *guard.Caller) string {
	sum := sha256.Sum256(fmt.Append(nil, Generations(caller.Claims.Ancestry)))
	return hex.EncodeToString(sum[:8])
}

func (o origin) known() bool { return o != origin{} }

// outdated reports whether a stop lies between the task's start and the caller's token.
func (o origin) outdated(caller *guard.Caller) bool {
	return o.known() && o.generations != hashGenerations(caller)
}

func (c *Call) startsTasks() bool { return c != nil && c.starts != need{} }

func (c *Call) origin() origin {
	if !c.startsTasks() {
		return origin{}
	}
	tool := c.starts.tool()
	return origin{hashGenerations(c.Caller), c.starts.scope, strings.Clone(strings.ToValidUTF8(tool[:min(len(tool), maxOriginTool)], ""))}
}

func (e *Enforcer) sealTaskID(caller *guard.Caller, id string, o origin) string {
	if e.key == nil {
		return id
	}
	return e.seal(caller, sealTask, id+"."+base64.RawURLEncoding.EncodeToString([]byte(o.generations+" "+o.scope+" "+o.tool)))
}

func (e *Enforcer) unsealTaskID(caller *guard.Caller, sealed string) (string, origin, bool) {
	id, ok := e.unseal(caller, sealTask, sealed)
	if !ok || e.key == nil {
		return id, origin{}, ok
	}
	at := strings.LastIndexByte(id, '.')
	text, err := base64.RawURLEncoding.DecodeString(id[at+1:])
	parts := strings.SplitN(string(text), " ", 3)
	if at < 0 || err != nil || len(parts) != 3 {
		return "", origin{}, false
	}
	return id[:at], origin{parts[0], parts[1], parts[2]}, true
}
