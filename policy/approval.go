package policy

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"slices"
	"strconv"

	"github.com/deputy-id/deputy/identity"
)

// Terms are what a session would come to, and what the approver is shown: what a request leaves open follows from the
// agent's defaults and from the applications, which may be changed between the approval and its use.
type Terms struct {
	Scopes   identity.Scopes
	Audience []string // as the token will have it
	Seconds  int64    // the most that it may last; a delegation or a parent session may end before
}

// SessionTerms returns the terms of a request. Where a rule would refuse it, or the request wants it so, they are what was
// asked for.
func SessionTerms(r *Request) Terms {
	asked := Terms{r.Requested, r.Audience, r.MaxSeconds}
	if r.AsAsked || r.Applications == nil {
		return asked
	}
	g := new(Grant)
	if narrowScopes(r, g) != nil || chooseAudience(r, g) != nil {
		return asked
	}
	seconds, err := cappedSeconds(r, g)
	if err != nil {
		return asked
	}
	return Terms{g.session.Scopes, g.session.Audience, seconds}
}

// SessionBinding stands for exactly one session: an approval that was given for it covers no other. It is about who would get
// what on which terms, and not about when, from where or with which credential.
func SessionBinding(r *Request) string {
	terms := SessionTerms(r)
	b := newBinding("session")
	b.add(r.Agent.Name)
	if r.Principal != nil {
		b.add(r.Principal.ID)
	} else {
		b.add("")
	}
	if r.Parent != nil {
		b.add(r.Parent.ID)
	} else {
		b.add("")
	}
	b.add(string(terms.Scopes))
	audience := slices.Clone(terms.Audience)
	slices.Sort(audience)
	for _, wanted := range slices.Compact(audience) {
		b.add(wanted)
	}
	b.add("") // no audience is empty
	b.add(r.TriggerReason)
	b.add(strconv.FormatInt(terms.Seconds, 10))
	return b.sum()
}

// ToolBinding stands for exactly one tool call: the same tool and arguments, under the same refresh chain or else session.
// The session's principal is a part of it, as the approver is shown one: a yes to a call for another user is none.
func ToolBinding(r *ToolRequest) string {
	b := newBinding("tool")
	b.add(cmp.Or(r.RefreshChain, r.Session.ID))
	b.add(r.Session.Principal)
	b.add(r.Tool.Application)
	b.add(r.Tool.Name)
	b.add(cmp.Or(r.CallHash, r.ArgumentsHash))
	if r.CallHash != "" {
		b.add("gateway") // an approval that showed only the hash must not match
	}
	return b.sum()
}

// DelegationBinding identifies a delegation by all of its terms, without its id and creation time. Only simulations approve
// delegations, so this binding is never stored and may differ between versions.
func DelegationBinding(r *DelegationRequest) string {
	terms := r.Delegation
	terms.ID, terms.Created, terms.Expires = "", 0, terms.Expires-terms.Created
	b := newBinding("delegation")
	b.add(r.Principal.ID)
	b.add(r.Agent.Name)
	b.add(fmt.Sprintf("%#v", terms))
	return b.sum()
}

// binding hashes texts with their lengths, so that no two lists of texts look alike.
type binding struct{ hash.Hash }

func newBinding(kind string) binding {
	b := binding{sha256.New()}
	b.add(kind)
	return b
}

func (b binding) add(text string) {
	b.Write(strconv.AppendInt(nil, int64(len(text)), 10))
	b.Write([]byte{':'})
	b.Write([]byte(text))
}

func (b binding) sum() string { return hex.EncodeToString(b.Sum(nil)) }
