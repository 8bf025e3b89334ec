package cedar

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/cedar-policy/cedar-go/types"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
)

// kind is the type of a value, as far as the facts have such.
type kind uint8

const (
	kindNone kind = iota // none of these
	kindBool
	kindLong
	kindText
	kindTexts
	kindAddress
	kindTime // milliseconds since the epoch
	kindEntity
	kindDecimal // ten-thousandths
)

// attribute is where the facts have an attribute of the schema. Of the functions that read it there is the one that
// its kind wants. A test holds the tables to the schema.
type attribute struct {
	kind    kind
	has     func(*facts) bool // nil: it is always there
	holds   func(*facts) bool
	long    func(*facts) int64
	text    func(*facts) string
	texts   func(*facts) texts
	address func(*facts) types.IPAddr
	entity  types.EntityType
}

func truth(f func(*facts) bool) attribute      { return attribute{kind: kindBool, holds: f} }
func long(f func(*facts) int64) attribute      { return attribute{kind: kindLong, long: f} }
func text(f func(*facts) string) attribute     { return attribute{kind: kindText, text: f} }
func manyTexts(f func(*facts) texts) attribute { return attribute{kind: kindTexts, texts: f} }

func scopes(f func(*facts) identity.Scopes) attribute {
	return manyTexts(func(x *facts) texts { return texts{scopes: f(x)} })
}

func list(f func(*facts) []string) attribute {
	return manyTexts(func(x *facts) texts { return texts{list: f(x)} })
}

func (a attribute) unless(missing func(*facts) bool) attribute {
	a.has = func(f *facts) bool { return !missing(f) }
	return a
}

// contextAttributes and entityAttributes are the tables. They never change.
var contextAttributes = map[types.String]attribute{
	"source_ip": attribute{kind: kindAddress, address: (*facts).address}.
		unless(func(f *facts) bool { return !f.SourceIP.IsValid() }),
	"requested_scopes": scopes(func(f *facts) identity.Scopes { return f.Scopes }),
	"default_scopes":   scopes(func(f *facts) identity.Scopes { return f.Agent.DefaultScopes }),
	"chain_depth":      long(func(f *facts) int64 { return f.Depth }),
	"parent_agent": text(func(f *facts) string { return f.ParentAgent }).
		unless(func(f *facts) bool { return f.ParentAgent == "" }),
	"user": attribute{kind: kindEntity, entity: typeUser}.
		unless(func(f *facts) bool { return f.User == nil }),
	"autonomous":     truth(func(f *facts) bool { return f.User == nil }),
	"agent_type":     text(func(f *facts) string { return string(f.Agent.Type) }),
	"approval":       truth(func(f *facts) bool { return f.Approved }),
	"trigger_reason": text(func(f *facts) string { return f.Reason }),
	"applications": list(func(f *facts) []string {
		f.list()
		return f.names
	}),
	"application_tags": list(func(f *facts) []string {
		f.list()
		return f.tags
	}),
	"max_seconds": long(func(f *facts) int64 { return f.Seconds }),
	"max_hops": long((*facts).maxHops).
		unless(func(f *facts) bool { return f.maxHops() == 0 }),
	"arguments_hash": text(func(f *facts) string { return f.ArgumentsHash }).
		unless(func(f *facts) bool { return f.ArgumentsHash == "" }),
	"now":     {kind: kindTime, long: func(f *facts) int64 { return int64(f.Now) }},
	"hour":    long((*facts).hour),
	"weekday": long((*facts).weekday),
}

var entityAttributes = map[types.EntityType]map[types.String]attribute{
	typeGroup: {},
	typeUser: {
		"id": text((*facts).userID),
	},
	typeAgent: {
		"name":                text(func(f *facts) string { return f.Agent.Name }),
		"agent_type":          text(func(f *facts) string { return string(f.Agent.Type) }),
		"owner_group":         text(func(f *facts) string { return f.Agent.OwnerGroup }),
		"default_scopes":      scopes(func(f *facts) identity.Scopes { return f.Agent.DefaultScopes }),
		"applications":        list(func(f *facts) []string { return f.Agent.Applications }),
		"max_session_seconds": long(func(f *facts) int64 { return f.Agent.MaxSessionSeconds }),
	},
	typeApplication: {
		"name":         text(func(f *facts) string { return f.application.Name }),
		"audience":     text(func(f *facts) string { return f.application.Audience }),
		"scopes":       scopes(func(f *facts) identity.Scopes { return f.application.Scopes }),
		"tags":         list(func(f *facts) []string { return f.application.Tags }),
		"verification": text(func(f *facts) string { return string(f.application.Verification) }),
	},
	typeTool: {
		"name":        text((*facts).toolName),
		"application": text(func(f *facts) string { return f.application.Name }),
		"required_scope": text(func(f *facts) string {
			if f.Tool == nil {
				return ""
			}
			return f.Tool.RequiredScope
		}),
		"tags": list(func(f *facts) []string { return f.application.Tags }),
	},
}

// A policy asks `has` before it reads what may be missing, or the validator would not have let it in. These hold all
// the same: a node must not end by a policy.

func (f *facts) userID() string {
	if f.User == nil {
		return ""
	}
	return cmp.Or(f.assumedAddress, f.User.ID)
}

func (f *facts) maxHops() int64 {
	if f.Delegation == nil {
		return 0
	}
	return int64(f.Delegation.MaxHops)
}

func (f *facts) toolName() string {
	if f.Tool == nil {
		return ""
	}
	return f.Tool.Name
}

// idOf is what policies know the one entity of a type by that the facts are about. Groups are not among them.
func (f *facts) idOf(t types.EntityType) string {
	switch t {
	case typeAgent:
		return f.Agent.Name
	case typeUser:
		return identity.PersonKey(f.userID())
	case typeApplication:
		return f.application.Name
	case typeTool:
		return f.toolName()
	case typeAction:
		return f.Action.String()
	}
	return ""
}

// parentsOf are the ids of what the one entity of a type is in, of another type: groups, or a tool's application.
func (f *facts) parentsOf(t, parent types.EntityType) texts {
	switch {
	case t == typeAgent && parent == typeGroup:
		return texts{list: f.Agent.Groups}
	case t == typeUser && parent == typeGroup && f.User != nil:
		return texts{list: f.User.Groups}
	}
	return texts{}
}

// isIn reports whether the one entity of a type is another, or in it.
func (f *facts) isIn(t, parent types.EntityType, id string) bool {
	switch {
	case t == parent:
		return f.idOf(t) == id
	case t == typeTool && parent == typeApplication:
		return f.application.Name == id
	}
	return f.parentsOf(t, parent).contains(id) || parent == typeGroup && slices.Contains(f.providerGroups(t), id)
}

// facts are the Facts of one request, and the state of their evaluation. They contain at most one entity of each type.
// The action determines which entity is the principal and which is the resource.
//
// Both evaluators (predicate.go and interpreter.go) read them only through the tables above.
type facts struct {
	policy.Facts
	application *identity.Application // the one being evaluated; never nil
	issuer      identity.Application  // represents an audience that is no application

	names, tags []string // of the applications, once listed is true
	listed      bool
	space       [8]string // usually enough for both

	needs *needs      // the attributes that cedar-go reads; nil: all
	cedar *cedarFacts // nil until a policy needs cedar-go

	assumedAddress string // see linked.go
	assumedGroups  []string
	assumedSpace   [maxAssumedGroups]string
}

// noApplication is the application of a request that has none.
var noApplication identity.Application

// resources sets the initial application, and returns those that a session is evaluated for. An audience that is no
// application counts as one without a name, so that no session escapes the policies.
func (f *facts) resources() []*identity.Application {
	f.application = &noApplication
	if f.Action == policy.CallTool && len(f.Applications) > 0 {
		f.application = f.Applications[0]
	}
	if len(f.Applications) == len(f.Audience) {
		return f.Applications
	}
	for _, uri := range f.Audience {
		if !slices.ContainsFunc(f.Applications, func(a *identity.Application) bool { return a.Audience == uri }) {
			f.issuer.Audience, f.issuer.Verification = uri, identity.VerifyOnline
			return append(f.Applications, &f.issuer)
		}
	}
	return f.Applications
}

// about turns to another of the applications.
func (f *facts) about(a *identity.Application) {
	f.application = a
	if f.cedar != nil {
		f.cedar.resource = nil
	}
}

// approved answers with another approval than the request has.
func (f *facts) approved(yes bool) {
	f.Approved = yes
	if f.cedar != nil {
		f.cedar.context = nil
	}
}

// list gathers names and tags of the applications, at most once.
func (f *facts) list() {
	if f.listed {
		return
	}
	f.listed = true
	n := len(f.Applications)
	if 2*n > len(f.space) {
		f.names, f.tags = make([]string, 0, n), make([]string, 0, 2*n)
	} else {
		f.names, f.tags = f.space[:0:n], f.space[n:n]
	}
	for _, a := range f.Applications {
		f.names = append(f.names, a.Name)
		for _, tag := range a.Tags {
			if !slices.Contains(f.tags, tag) {
				f.tags = append(f.tags, tag)
			}
		}
	}
}

// hour and weekday are in UTC.
func (f *facts) hour() int64 { return f.Now.Unix() / 3600 % 24 }

func (f *facts) weekday() int64 {
	const epochWeekday = 3 // 1 January 1970 was a Thursday: three days after a Monday
	return (f.Now.Unix()/86400+epochWeekday)%7 + 1
}

// address is what Cedar calls one: a range of a single address.
func (f *facts) address() types.IPAddr {
	return types.IPAddr(netip.PrefixFrom(f.SourceIP, f.SourceIP.BitLen()))
}

// texts are a set of strings, in one of the two forms that the domain has. Repeats do no harm.
type texts struct {
	scopes identity.Scopes
	list   []string
}

func (t texts) contains(text string) bool {
	return t.scopes.Contains(text) || slices.Contains(t.list, text)
}

func (t texts) isEmpty() bool { return t.scopes == "" && len(t.list) == 0 }

// containsAll reports whether each of other is in the set.
func (t texts) containsAll(other texts) bool {
	if len(t.list) == 0 && len(other.list) == 0 {
		return other.scopes.SubsetOf(t.scopes)
	}
	for name := range other.scopes.All() {
		if !t.contains(name) {
			return false
		}
	}
	for _, name := range other.list {
		if !t.contains(name) {
			return false
		}
	}
	return true
}

// containsAny reports whether one of other is in the set.
func (t texts) containsAny(other texts) bool {
	for name := range other.scopes.All() {
		if t.contains(name) {
			return true
		}
	}
	return slices.ContainsFunc(other.list, t.contains)
}
