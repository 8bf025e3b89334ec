package api

import (
	"strings"

	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// Kind says how a route is served.
type Kind uint8

// Kinds of routes.
const (
	KindPublic Kind = iota // no authentication; charged to the address
	KindRead               // an API token; served from this node's view
	KindWrite              // an API token; run at the leader
	KindMint               // an API token or a client by HTTP Basic; local
	KindOAuth              // an OAuth client; errors as RFC 6749 has them
	KindLead               // an API token; only at the leader, which reads the body as it arrives
)

// Param is a query parameter.
type Param struct {
	Name string
	Doc  string
	Type string // of JSON Schema: string, integer, boolean
}

// Route is one row of the table that everything is made from.
type Route struct {
	Method string
	Path   string
	Name   string // operationId
	Kind   Kind
	Roles  []identity.Role // any one of them; admin always may
	Query  []Param
	// Summary is one line of documentation.
	Summary string
	// Request and Response are zero values of their wire types; nil is no body.
	Request  any
	Response any
	// Or is another type that may be answered in place of Response.
	Or any
	// Media is the request's media type where it isn't JSON.
	Media string
	// Optional says that the request may have no body.
	Optional bool
	// Status is that of success.
	Status int
	// Produces is the response's media type where it isn't JSON.
	Produces string
	// User says that the caller is a user, known by an ID token or a sign-in, and not the holder of an API token.
	User bool
	// People accepts an ID token as well as an API token or a sign-in. The handler decides what the caller may do.
	People bool
	// SignedIn also admits a person's sign-in that has none of the Roles. The handler decides what the person may do.
	SignedIn bool
	// Clients says that agents and applications may call it as well, with their own credentials.
	Clients bool
	// Once says that a write is not repeated where its outcome is unknown.
	Once bool
	// Kept says that where no majority can be had, the answer may be 202: the stop is kept.
	Kept bool
	// Slow says that a write waits for more than the log: for another node's lease to end.
	Slow bool
	// Applications says that an application may ask as well, with credentials of its own (HTTP Basic).
	Applications bool
	// Echoes says that X-Request-Id comes back as it was sent, also where it is not taken over.
	Echoes bool
	// Open says that pages of any origin may read the answer (CORS).
	Open bool
	// Unchanged says that a conditional request may be answered 304.
	Unchanged bool
	// Proxied says that a proxy asks, about the request whose headers it passes on: with the method of that request, whichever
	// it is, and with an application's credential in a header of its own.
	Proxied bool
	// Signed is the media type of the same answer as a JWT, for requests that accept it.
	Signed string

	// Since is the first format of the cluster in which a write can be made; zero: in all.
	Since fsm.Format
	// QuerySince is the same for query parameters that came later than their route.
	QuerySince map[string]fsm.Format

	Handler func(*Call) error
	// Before is what the node that was asked checks while an upgrade is under way, before it asks the leader.
	Before func(*Call) error
	// Stops says what a write is about to end, at the node that was asked. Nil: nothing.
	Stops func(*Call) (*Stop, error)
}

const (
	MediaForm       = "application/x-www-form-urlencoded"
	MediaMergePatch = "application/merge-patch+json"
	MediaBinary     = "application/octet-stream"
)

func (r *Route) pattern() string { return r.Method + " " + r.Path }

func (r *Route) speaksOAuth() bool { return underOAuth(r.Path) }

// medias are the media types that the route takes.
func (r *Route) medias() []string {
	switch r.Media {
	case "":
		return []string{ContentTypeJSON}
	case MediaMergePatch:
		return []string{MediaMergePatch, ContentTypeJSON}
	}
	return []string{r.Media}
}

// takes reports whether the route has a query parameter.
func (r *Route) takes(name string) bool {
	for i := range r.Query {
		if r.Query[i].Name == name {
			return true
		}
	}
	return false
}

func (r *Route) QueryNames() string {
	names := make([]string, len(r.Query))
	for i := range r.Query {
		names[i] = r.Query[i].Name
	}
	return strings.Join(names, ", ")
}

// Who may do what. Admin may do all of it.
var (
	Readers      = []identity.Role{identity.RoleAuditor, identity.RoleOperator, identity.RoleProvisioner}
	Provisioners = []identity.Role{identity.RoleProvisioner}
	Operators    = []identity.Role{identity.RoleOperator}
	Admins       = []identity.Role{identity.RoleAdmin}
	Auditors     = []identity.Role{identity.RoleAuditor}
	Watchers     = []identity.Role{identity.RoleAuditor, identity.RoleOperator}
	Runtimes     = []identity.Role{identity.RoleRuntime}
	Lenders      = []identity.Role{identity.RoleProvisioner, identity.RoleRuntime}
	// Stoppers may end things: operators and provisioners.
	Stoppers       = []identity.Role{identity.RoleOperator, identity.RoleProvisioner}
	SessionEnders  = []identity.Role{identity.RoleOperator, identity.RoleProvisioner, identity.RoleRuntime}
	SessionReaders = []identity.Role{identity.RoleAuditor, identity.RoleOperator, identity.RoleProvisioner, identity.RoleRuntime}
)

// Query parameters that several routes share.
var (
	queryWait        = Param{"wait", "committed, the default: answer when a quorum has the change on disk; fenced: also wait until no node acts on the earlier state", "string"}
	queryTimeout     = Param{"timeout_seconds", "1 to 60, 15 where absent: how long to wait for the fence; the response then names the missing nodes", "integer"}
	QueryDryRun      = Param{"dry_run", "true: only report what it would affect", "boolean"}
	QueryReason      = Param{"reason", "kept with the revocation, shown to auditors", "string"}
	QueryRevoke      = Param{"revoke", "true: also end the agent's sessions, which a narrower profile leaves alone", "boolean"}
	QueryCredentials = Param{"credentials", "secret: also make a secret, shown once in the answer", "string"}
	QueryEnsure      = Param{"ensure_principal", "true: make the principal where there is none", "boolean"}

	Paging = []Param{
		{"limit", "items to answer, 1 to 1000; 100 where absent", "integer"},
		{"after", "cursor: the last id of the page before", "string"},
	}
	WriteQuery  = WriteQueryWith()
	ReasonQuery = WriteQueryWith(QueryReason)
)

// WriteQueryWith are the parameters of a write: those of every one, and its own.
func WriteQueryWith(own ...Param) []Param { return append([]Param{queryWait, queryTimeout}, own...) }

// Module is one package of handlers, such as oauth.Routes. New calls it once, for its rows of the route table.
type Module func(*API) ([]Route, error)

const TokenPath = "/oauth2/token"

const BackchannelPath = "/oauth2/bc-authorize"

const MediaHTML = "text/html"

// MediaEvents is the media type of server-sent events (WHATWG HTML, section 9.2).
const MediaEvents = "text/event-stream"
