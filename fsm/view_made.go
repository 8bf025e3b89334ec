package fsm

import (
	"strings"

	"github.com/hashicorp/go-memdb"
	"github.com/tidwall/btree"

	"github.com/deputy-id/deputy/identity"
)

// Made is what an API token has made and what is still there. Format 1 did not record who made something.
type Made struct {
	// These end with the token.
	JoinTokens, Approvals MadeList
	// These go on, unless the token is deleted as compromised.
	Delegations, Credentials, APITokens, Issuers MadeList
	// These are never ended along with it: a node may be needed for a quorum, and policies only forbid.
	Members, Policies MadeList
}

// MadeList counts objects and names the first of them.
type MadeList struct {
	Count   int
	IDs     []string
	AtLeast bool // there may be more: looking on would have taken too long
}

const (
	namedAtMost  = 20
	maxLookedFor = 1_000_000 // delegations and credentials that are looked at: a tenth of a second
)

func (l *MadeList) add(id string) {
	if l.Count++; len(l.IDs) < namedAtMost {
		l.IDs = append(l.IDs, id)
	}
}

// MadeBy lists what an API token has made; with inTurn also what the API tokens have made that it made, except for the
// caller's, as endLeaked ends it.
func (v *View) MadeBy(token *identity.APIToken, inTurn bool, caller string, now identity.Instant) *Made {
	made := new(Made)
	tokens := madeBy(v.small, token.ID, caller)
	by := map[string]bool{token.ID: true}
	for _, t := range tokens {
		if inTurn || t.By == token.ID {
			made.APITokens.add(t.ID)
		}
		if inTurn {
			by[t.ID] = true
		}
	}
	is := func(id string) bool { return by[id] }
	for _, t := range v.JoinTokens("", maxRows) {
		if is(t.By) && t.Used.IsZero() && now < t.Expires {
			made.JoinTokens.add(t.ID)
		}
	}
	for _, a := range unusedApprovals(treesOf(v).approvals, is, now) {
		made.Approvals.add(a.ID)
	}
	for _, i := range v.TrustedIssuers("", maxRows) {
		if is(i.By) || i.SignIn != nil && is(i.SignIn.By) {
			made.Issuers.add(i.ID)
		}
	}
	for _, m := range v.Members() {
		if is(m.InvitedBy) {
			made.Members.add(m.ID)
		}
	}
	for _, p := range v.AllPolicies() {
		if is(p.By) {
			made.Policies.add(p.ID)
		}
	}
	v.findCredentials(is, &made.Credentials)
	v.findLent(is, now, &made.Delegations)
	return made
}

func (v *View) findCredentials(is func(string) bool, into *MadeList) {
	looked := 0
	look := func(all []identity.Credential) bool {
		for i := range all {
			if is(all[i].By) {
				into.add(all[i].ID)
			}
		}
		looked++
		into.AtLeast = looked >= maxLookedFor
		return !into.AtLeast
	}
	treesOf(v).applications.Scan(func(n named[*identity.Application]) bool { return look(n.value.Credentials) })
	treesOf(v).agents.Scan(func(n named[*agentRow]) bool { return look(n.value.Credentials) })
}

func (v *View) findLent(is func(string) bool, now identity.Instant, into *MadeList) {
	looked := 0
	treesOf(v).delegations.Scan(func(r *record) bool {
		if looked++; looked > maxLookedFor {
			into.AtLeast = true
			return false
		}
		if !is(r.by.Value()) {
			return true
		}
		if p, ok := v.alive(r); ok && r.activeAt(now, p) {
			into.add(r.key())
		}
		return true
	})
}

// Unfinished reports whether something that was ended is yet to be removed by a Purge. Only credentials may still be used
// until then.
func (v *View) Unfinished() bool { return len(v.gone) > 0 }

// madeBy lists the API tokens that one has made, and those that they have made in turn. The caller's own is left out, with
// what it has made.
func madeBy(rows *memdb.Txn, id, caller string) (made []*identity.APIToken) {
	all := list[identity.APIToken](rows, tableAPITokens, "", maxRows)
	children := make(map[string][]*identity.APIToken)
	for _, t := range all {
		if strings.HasPrefix(t.By, identity.PrefixAPIToken) && t.ID != caller {
			children[t.By] = append(children[t.By], t)
		}
	}
	for next := []string{id}; len(next) > 0; next = next[1:] {
		made = append(made, children[next[0]]...)
		for _, t := range children[next[0]] {
			next = append(next, t.ID)
		}
		delete(children, next[0]) // whatever an import says: nothing is made by itself
	}
	return made
}

// unusedApprovals are those of which something may still come and which rest on one of some API tokens alone.
func unusedApprovals(all *btree.BTreeG[named[*identity.Approval]], by func(id string) bool, now identity.Instant) (unused []*identity.Approval) {
	all.Scan(func(n named[*identity.Approval]) bool {
		a := n.value
		if a.Open(now) && (len(a.AskedBy) == 1 && by(a.AskedBy[0]) || a.Status == identity.ApprovalApproved && by(a.DecidedBy)) {
			unused = append(unused, a)
		}
		return true
	})
	return unused
}
