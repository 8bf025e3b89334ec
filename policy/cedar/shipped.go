package cedar

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/identity"
)

//go:embed shipped/*.cedar
var shippedTexts embed.FS

// Shipped are the policies that a new cluster begins with. They are policies like any other from then on: operators
// change them, turn them off and delete them.
//
// Two of them say what the model itself says. They are there to be read, to be counted by, and to hold should the
// model ever allow more.
func Shipped() []identity.Policy {
	var out []identity.Policy
	for _, p := range []identity.Policy{
		{ID: "corporate-network", Mode: identity.PolicyOff, Description: "Agents act only from within the corporate network. Off until it has your address ranges."},
		{ID: "max-two-hops", Mode: identity.PolicyEnforce, Description: "Chains of delegation have at most two hops: user → agent → sub-agent."},
		{ID: "production-write-needs-approval", Mode: identity.PolicyEnforce, Description: "Agents that no user is behind reach applications tagged production-write only with a human's approval."},
		{ID: "scopes-within-defaults", Mode: identity.PolicyEnforce, Description: "Agents request no scope that is not in their default list."},
	} {
		text, err := shippedTexts.ReadFile("shipped/" + p.ID + ".cedar")
		if err != nil {
			panic("BUG: " + err.Error())
		}
		p.Text = strings.TrimSuffix(string(text), "\n")
		out = append(out, p)
	}
	return out
}

// earlierTexts has the SHA-256 of the texts that shipped policies had in earlier releases.
var earlierTexts = map[string][]string{
	"production-write-needs-approval": {"b023d2f8ca88c8f724b9a773d1afa55c14dcbbbbea960bc0c6264be3647ff607"}, // asked for agents of type autonomous only
}

// Newer returns the text that a policy comes along with today, where the policy has that of an earlier release. One that an
// operator has changed is theirs, and has none.
func Newer(p *identity.Policy) (identity.Policy, bool) {
	sum := sha256.Sum256([]byte(strings.TrimSpace(strings.ReplaceAll(p.Text, "\r\n", "\n"))))
	if !slices.Contains(earlierTexts[p.ID], hex.EncodeToString(sum[:])) {
		return identity.Policy{}, false
	}
	for _, latest := range Shipped() {
		if latest.ID == p.ID {
			return latest, true
		}
	}
	return identity.Policy{}, false
}
