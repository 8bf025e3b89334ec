package fsm

import (
	"context"
	"fmt"
	"hash/maphash"
	"slices"
	"strconv"
	"time"
	"unique"

	"github.com/hashicorp/go-memdb"
	"github.com/tidwall/btree"

	"github.com/deputy-id/deputy/identity"
)

// View is the whole state at one log index. Getting one is a single atomic load, so that everything that is
// read from it fits together; it never changes, and methods may be called by any number of goroutines.
//
// What the mint path reads lies in copy-on-write trees and indexes, looked up without locks or allocation; what only
// operators and nodes read lies in go-memdb. Values handed out are shared and must not be modified.
type View struct {
	index        uint64
	format       Format
	time         identity.Instant
	settings     *identity.Settings
	seed         maphash.Seed // of the hashes of names
	keysRevision uint64
	horizon      horizon

	policiesRevision  uint64
	approvalsRevision uint64
	applicationsSum   uint64

	trees          any // *viewTrees
	agentsByName   face[*agentRow]
	principalsByID face[*principalRow]

	pairs                      *indexNode[pair]
	recentByAgent              []*record // that the order by agent lacks
	recentByPrincipal          []*record
	small                      *memdb.Txn
	secrets                    secrets // of the API tokens in small
	apiTokenCount, memberCount int

	closed                     string
	restoring                  *restoring
	forgotten                  identity.Instant
	lineage                    uint64
	longerLease, longerOffline longer

	generation uint64
	gone       []gone
	lenders    lenders
	superseded chan struct{} // closed when the next View is published
}

// viewTrees are the B-trees of a View. View and FSM hold their trees as any, and none of their methods names a tree in its
// signature or inlines one. The compiler would otherwise generate all B-tree code again in every package that uses a View,
// which takes seconds for each.
type viewTrees struct {
	agents                 *btree.BTreeG[named[*agentRow]]
	principals             *btree.BTreeG[named[*principalRow]]
	accounts               *btree.BTreeG[named[string]]
	applications           *btree.BTreeG[named[*identity.Application]]
	audiences              *btree.BTreeG[named[*identity.Application]]
	resources              *btree.BTreeG[named[*identity.Application]]
	scopes                 *btree.BTreeG[named[*identity.Application]]
	owners                 *btree.BTreeG[named[Owner]]
	clientURLs             *btree.BTreeG[named[clientURL]]
	policies               *btree.BTreeG[named[*identity.Policy]]
	approvals              *btree.BTreeG[named[*identity.Approval]]
	approvalsByBinding     *btree.BTreeG[named[*identity.Approval]]
	delegations            *btree.BTreeG[*record]
	delegationsByAgent     *btree.BTreeG[placed]
	delegationsByPrincipal *btree.BTreeG[placed]
	bars                   *btree.BTreeG[bar]
	revocations            frozenRevocations
}

func treesOf(v *View) *viewTrees { return v.trees.(*viewTrees) }

// View returns the latest View, never nil. A request takes one and reads everything from it.
func (f *FSM) View() *View { return f.view.Load() }

// Applied returns the index of the last log entry whose effects are in the revocation set and in the View.
// Unlike raft's AppliedIndex it does not count what is merely queued.
func (f *FSM) Applied() uint64 { return f.View().index }

// Changed returns a channel that is closed when the next View is published.
func (f *FSM) Changed() <-chan struct{} { return f.View().superseded }

// WaitApplied returns once Applied is at least index. Otherwise the error is the context's or wraps
// ErrHalted.
func (f *FSM) WaitApplied(ctx context.Context, index uint64) error {
	for {
		v := f.View()
		if v.index >= index {
			return nil
		}
		select {
		case <-v.superseded:
		case <-f.halted:
			return f.haltErr
		case <-ctx.Done():
			return fmt.Errorf("waiting for index %d, at %d: %w", index, v.index, ctx.Err())
		}
	}
}

// agentRow is an agent with what only the FSM needs to know.
type agentRow struct {
	identity.Agent
	born uint64                // its first generation
	text unique.Handle[string] // its name, as records have it
}

func (r *agentRow) key() string { return r.Name }

func newAgentRow(a identity.Agent, texts *texts) *agentRow {
	row := &agentRow{Agent: a, text: unique.Make(a.Name)}
	row.Name = row.text.Value()
	row.share(texts)
	return row
}

// share lets agents have the same bytes where they say the same. A mint reads these texts, and memory that every
// agent points to is in the processor's caches.
func (r *agentRow) share(texts *texts) {
	r.Type = identity.AgentType(texts.intern(string(r.Type)))
	r.Status = identity.Status(texts.intern(string(r.Status)))
	r.DefaultScopes = identity.Scopes(texts.intern(string(r.DefaultScopes)))
	r.Applications = texts.internList(r.Applications)
}

// principalRow is a principal with what only the FSM needs to know.
type principalRow struct {
	identity.Principal
	born     uint64
	killed   uint64 // generation counter at the last kill: delegations made before are withdrawn
	killedAt identity.Instant
	recalls  bool // withdrawals of consent hold that an earlier one of this name has made
}

// Index is the log index that the View shows; no entry up to it is missing, and none after it is included.
func (v *View) Index() uint64 { return v.index }

// Format is the format that the cluster writes. Commands that need a later one may not be proposed.
func (v *View) Format() Format { return v.format }

// Time is FSM time: the largest time that any command carried. It never goes back.
func (v *View) Time() identity.Instant { return v.time }

// Log names the log that Index is of. It is the same at every node and for as long as the log goes on; after a recovery
// from a lost quorum, where indexes come again with other contents, it is another. It is empty before the first
// PutSettings.
func (v *View) Log() string {
	if v.settings.ClusterID == "" {
		return ""
	}
	return v.settings.ClusterID + "." + strconv.FormatUint(v.lineage, 36)
}

// Settings returns the settings, never nil; before the first PutSettings they hold the defaults and no
// cluster id.
func (v *View) Settings() *identity.Settings { return v.settings }

// Closed says why no node may mint, or "" where they may: after a recovery or a restore an operator first
// brings back what was stopped meanwhile.
func (v *View) Closed() string { return v.closed }

// OperatorsAddNodes reports whether role operator may make join tokens. In the first format it always may.
func (v *View) OperatorsAddNodes() bool { return v.format < 2 || v.settings.OperatorsAddNodes }

// Agent returns an agent by name.
func (v *View) Agent(name string) (*identity.Agent, bool) {
	row, ok := v.agentsByName.find(name)
	if !ok {
		return nil, false
	}
	return &row.Agent, true
}

// Agents lists agents by name, strictly after the one given.
func (v *View) Agents(after string, limit int) []*identity.Agent {
	return page(treesOf(v).agents, after, limit, func(r *agentRow) *identity.Agent { return &r.Agent })
}

// Principal returns a principal by id, in any spelling. Where older versions have stored several spellings, the exact one
// comes first.
func (v *View) Principal(id string) (*identity.Principal, bool) {
	if row, ok := v.principalsByID.find(id); ok {
		return &row.Principal, true
	}
	if rows := peopleIn(v.principalsByID, id); len(rows) > 0 {
		return &rows[0].Principal, true
	}
	return nil, false
}

// Principals lists principals by id, strictly after the one given.
func (v *View) Principals(after string, limit int) []*identity.Principal {
	return page(treesOf(v).principals, after, limit, func(r *principalRow) *identity.Principal { return &r.Principal })
}

// Application returns an application by name.
//
//go:noinline
func (v *View) Application(name string) (*identity.Application, bool) {
	return find(treesOf(v).applications, name)
}

// Applications lists applications by name, strictly after the one given.
func (v *View) Applications(after string, limit int) []*identity.Application {
	return page(treesOf(v).applications, after, limit, func(a *identity.Application) *identity.Application { return a })
}

// ApplicationByAudience returns the application with that audience URI, in any spelling.
func (v *View) ApplicationByAudience(uri string) (*identity.Application, bool) {
	if a, ok := find(treesOf(v).audiences, uri); ok {
		return a, true
	}
	return find(treesOf(v).resources, identity.ResourceKey(uri))
}

// ApplicationOwning returns the application that a scope belongs to.
//
//go:noinline
func (v *View) ApplicationOwning(scope string) (*identity.Application, bool) {
	return find(treesOf(v).scopes, scope)
}

// CredentialOwner returns the agent or application that a credential is filed under.
//
//go:noinline
func (v *View) CredentialOwner(id string) (Owner, bool) { return find(treesOf(v).owners, id) }

// Revocation returns what is known of a revoked handle. The set of revocation.Set decides whether a token is
// dead; this is for people who ask why.
//
//go:noinline
func (v *View) Revocation(handle identity.Handle) (*identity.Revocation, bool) {
	return treesOf(v).revocations.get(handle)
}

// Revocations lists revocations by handle, strictly after the one given.
func (v *View) Revocations(after identity.Handle, limit int) []*identity.Revocation {
	var out []*identity.Revocation
	treesOf(v).revocations.ascend(after, func(r *identity.Revocation) bool {
		if len(out) < limit && r.Handle != after {
			out = append(out, r)
		}
		return len(out) < limit
	})
	return out
}

// RevocationsKept is how long a handle that is denied now is known at least.
func (v *View) RevocationsKept() time.Duration { return v.horizon.lifetime() }

// DeletionsKnownSince is since when the revocations have every deletion of an agent, a principal, a credential, an
// application or an API token; zero where none was ever forgotten.
func (v *View) DeletionsKnownSince() identity.Instant {
	if v.forgotten.IsZero() {
		return 0
	}
	return v.forgotten + 1 // of those in the very same millisecond some may be forgotten
}

// APIToken returns an API token by id.
func (v *View) APIToken(id string) (*identity.APIToken, bool) {
	return first[identity.APIToken](v.small, tableAPITokens, indexID, id)
}

// APITokenByHash returns the API token whose secret has that SHA-256.
func (v *View) APITokenByHash(hash [32]byte) (*identity.APIToken, bool) {
	return v.secrets.find(hash[:])
}

// APITokens lists API tokens by id, strictly after the one given.
func (v *View) APITokens(after string, limit int) []*identity.APIToken {
	return list[identity.APIToken](v.small, tableAPITokens, after, limit)
}

// TrustedIssuer returns a trusted issuer by id.
func (v *View) TrustedIssuer(id string) (*identity.TrustedIssuer, bool) {
	return first[identity.TrustedIssuer](v.small, tableIssuers, indexID, id)
}

// TrustedIssuerByURL returns the trusted issuer whose `iss` is exactly this.
func (v *View) TrustedIssuerByURL(issuer string) (*identity.TrustedIssuer, bool) {
	return first[identity.TrustedIssuer](v.small, tableIssuers, indexURL, issuer)
}

// TrustedIssuers lists trusted issuers by id, strictly after the one given.
func (v *View) TrustedIssuers(after string, limit int) []*identity.TrustedIssuer {
	return list[identity.TrustedIssuer](v.small, tableIssuers, after, limit)
}

// JoinToken returns a join token by id.
func (v *View) JoinToken(id string) (*identity.JoinToken, bool) {
	return first[identity.JoinToken](v.small, tableJoinTokens, indexID, id)
}

// JoinTokenByHash returns the join token whose secret has that SHA-256.
func (v *View) JoinTokenByHash(hash []byte) (*identity.JoinToken, bool) {
	return first[identity.JoinToken](v.small, tableJoinTokens, indexHash, string(hash))
}

// JoinTokens lists join tokens by id, strictly after the one given.
func (v *View) JoinTokens(after string, limit int) []*identity.JoinToken {
	return list[identity.JoinToken](v.small, tableJoinTokens, after, limit)
}

// Member returns a member by node id, also one that was removed.
func (v *View) Member(id string) (*identity.Member, bool) {
	return first[identity.Member](v.small, tableMembers, indexID, id)
}

// MemberByKey returns the member with that Ed25519 public key, also one that was removed.
func (v *View) MemberByKey(public []byte) (*identity.Member, bool) {
	return first[identity.Member](v.small, tableMembers, indexKey, string(public))
}

// Members lists the members that were not removed, by id.
func (v *View) Members() []*identity.Member {
	return slices.DeleteFunc(v.AllMembers(), func(m *identity.Member) bool { return !m.Removed.IsZero() })
}

// AllMembers lists every member there ever was, by id.
func (v *View) AllMembers() []*identity.Member {
	return list[identity.Member](v.small, tableMembers, "", maxRows)
}

// SigningKey returns a signing key by its id.
func (v *View) SigningKey(kid string) (*identity.SigningKey, bool) {
	return first[identity.SigningKey](v.small, tableKeys, indexID, kid)
}

// SigningKeys lists the keys that verify, by kid: those in use, and retired ones until a Purge finds that
// their last token has ended. A key whose handle was revoked is not among them.
func (v *View) SigningKeys() []identity.SigningKey {
	keys := list[identity.SigningKey](v.small, tableKeys, "", maxRows)
	out := make([]identity.SigningKey, len(keys))
	for i, k := range keys {
		out[i] = *k
	}
	return out
}

// Policy returns a policy by id.
//
//go:noinline
func (v *View) Policy(id string) (*identity.Policy, bool) { return find(treesOf(v).policies, id) }

// Policies lists policies by id, strictly after the one given.
func (v *View) Policies(after string, limit int) []*identity.Policy {
	return page(treesOf(v).policies, after, limit, func(p *identity.Policy) *identity.Policy { return p })
}

// AllPolicies lists every policy by id.
func (v *View) AllPolicies() []*identity.Policy { return v.Policies("", maxRows) }

// PoliciesRevision changes whenever a policy does, so that what is compiled from them can be kept until then. It is zero
// where the cluster never had a policy.
func (v *View) PoliciesRevision() uint64 { return v.policiesRevision }

// KeysRevision changes whenever SigningKeys does, so that a ring made of them can be kept until then.
func (v *View) KeysRevision() uint64 { return v.keysRevision }

// Counts says how many objects of each kind the state holds. Delegations include those that are withdrawn or
// expired and not purged yet; Members only those that were not removed.
type Counts struct {
	Agents, Principals, Applications, Delegations, Revocations, APITokens, Members, Policies, Approvals int
}

// Counts is O(1).
func (v *View) Counts() Counts {
	return Counts{
		Agents: treesOf(v).agents.Len(), Principals: treesOf(v).principals.Len(), Applications: treesOf(v).applications.Len(),
		Delegations: treesOf(v).delegations.Len(), Revocations: treesOf(v).revocations.count,
		APITokens: v.apiTokenCount, Members: v.memberCount, Policies: treesOf(v).policies.Len(),
		Approvals: treesOf(v).approvals.Len(),
	}
}
