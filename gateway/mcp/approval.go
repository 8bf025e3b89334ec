package mcp

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

const (
	// ownInput is the key of the gateway's input request, and ownState starts its requestState.
	ownInput = "deputy-approval"
	ownState = ownInput + "."

	metaCapabilities = "io.modelcontextprotocol/clientCapabilities"
	// maxFurtherParams allows for escapes, which the canonical form removes.
	maxFurtherParams = 6 * identity.MaxArgumentsLength
)

// round is the client's reaction to the gateway's input request. It only decides whether the call waits.
type round uint8

const (
	notAsked round = iota
	accepted
	declined
)

// DeclaresURLs reports whether the message is an initialize that declares URL elicitation.
func (m *Message) DeclaresURLs() bool {
	return m.Method == "initialize" && valueOf(m.Data).get("params", "capabilities", "elicitation", "url").present()
}

// Cancels returns the id of the request that the message cancels, or "".
func (m *Message) Cancels() ID {
	if m.Method != "notifications/cancelled" {
		return ""
	}
	return m.cancels
}

// Waits reports whether m should wait for its approval and then be admitted again. r may be nil.
func (r *Refusal) Waits(m *Message) bool { return r != nil && r.Pending() != "" && m.round == accepted }

// elicit asks the client to open the approval's page. It returns nil if the client cannot do that, or has been asked.
func (r *Refusal) elicit(m *Message, text, data []byte) []byte {
	if r.Pending() == "" || r.Decision.ApprovalURL == "" || m.round != notAsked || m.updatesTask() {
		return nil
	}
	_, subject := m.subject()
	page := fmt.Sprintf(`"mode":"url","url":%s,"message":%s`, quote(r.Decision.ApprovalURL),
		quote(fmt.Sprintf("A person must approve this call of %.128s. Open the page to review it.", wire.Visible(subject))))
	switch params := valueOf(m.Data).get("params"); {
	case m.modern() && params.get("_meta", metaCapabilities, "elicitation", "url").present():
		// The state carries the tool's own round. It needs no seal, because the approval covers whatever comes back.
		state := ownState + base64.RawURLEncoding.EncodeToString(objectOf(params.pick(isInput)))
		return fmt.Appendf(nil, `{"jsonrpc":"2.0","id":%s,"result":{"resultType":"input_required","requestState":%q,`+
			`"inputRequests":{%q:{"method":"elicitation/create","params":{%s}}},"_meta":{"deputy/refusal":%s}}}`, m.ID, state, ownInput, page, data)
	case !m.modern() && m.opensURLs:
		return fmt.Appendf(nil, `{"jsonrpc":"2.0","id":%s,"error":{"code":%d,"message":%s,"data":{"elicitations":[{"elicitationId":%s,%s}],%s}}`,
			m.ID, codeOpenURL, text, quote(r.Pending()), page, data[1:])
	}
	return nil
}

// withoutOwnRound restores the request that the gateway answered with input_required, and checks it again.
func (m *Message) withoutOwnRound() (*Message, *Refusal) {
	params := valueOf(m.Data).get("params")
	responses := params.get("inputResponses")
	encoded, isOwn := strings.CutPrefix(params.get("requestState").text(), ownState)
	if !isOwn && responses.get(ownInput).kind() == 0 {
		return m, nil
	}
	earlier := params
	if isOwn {
		var saved bytes.Buffer // compact, because a line break would start another message on a pipe
		if decoded, err := base64.RawURLEncoding.DecodeString(encoded); err != nil || json.Compact(&saved, decoded) != nil {
			return m, invalidParams("params.requestState was changed; return it as received, or repeat the call without it")
		}
		earlier = valueOf(saved.Bytes())
	}
	members := params.pick(func(name string) bool { return !isInput(name) })
	forTool := responses.pick(func(name string) bool { return name != ownInput })
	members = append(members, earlier.pick(func(name string) bool {
		return name == "requestState" || name == "inputResponses" && isOwn && len(forTool) == 0
	})...)
	if len(forTool) > 0 {
		members = append(members, append([]byte(`"inputResponses":`), objectOf(forTool)...))
	}
	restored, refusal := parse(edits{{params, objectOf(members)}}.apply(m.Data))
	if restored.round = declined; responses.get(ownInput, "action").text() == "accept" {
		restored.round = accepted
	}
	return restored, refusal
}

func isInput(name string) bool { return name == "requestState" || name == "inputResponses" }

// furtherParams returns what the tool receives beside its name and arguments, or nil. _meta differs in each attempt.
func (m *Message) furtherParams() []byte {
	subject, _ := m.subject()
	arguments := "arguments"
	if m.updatesTask() {
		arguments = "inputResponses"
	}
	members := valueOf(m.Data).get("params").pick(func(name string) bool { return name != subject && name != arguments && name != "_meta" })
	if len(members) == 0 {
		return nil
	}
	return objectOf(members)
}

// pick returns the wanted members of an object, each with its name.
func (v value) pick(wanted func(name string) bool) (members [][]byte) {
	for name, member := range v.members {
		if wanted(string(name)) {
			members = append(members, slices.Concat(quote(string(name)), []byte(":"), member.raw))
		}
	}
	return members
}

func objectOf(members [][]byte) []byte {
	return slices.Concat([]byte("{"), bytes.Join(members, []byte(",")), []byte("}"))
}
