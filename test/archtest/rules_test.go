package archtest

// module is the import path that own packages begin with.
const module = "github.com/deputy-id/deputy"

// layer is a package with the packages below its folder. Of this project, it may import only mayImport.
// Its tests may import more.
type layer struct {
	dir       string   // this folder; a folder below it belongs to it unless it is a layer of its own
	mayImport []string // folders of the project
	reason    string
}

const reasonHandlers = "handlers import the frame and never each other, so each package can be read and rebuilt alone"

// layers are listed from the bottom up. Imports point only downwards.
var layers = []layer{
	{
		dir:    "identity",
		reason: "the domain stands on nothing, so that a replicated state machine, a token library and a client can all hold it without dragging anything along",
	},
	{
		dir:    "internal/privatefile",
		reason: "writing a file that a crash can't halve knows nothing of what is in it",
	},
	{
		dir:    "internal/devicecode",
		reason: "a code depends only on the keys and the time that are passed in",
	},
	{
		dir:    "internal/textfile",
		reason: "decoding a file knows nothing of its meaning",
	},
	{
		dir:    "internal/forwarded",
		reason: "nodes and gateways read X-Forwarded-For alike, with different HTTP servers",
	},
	{
		dir:    "internal/tlsfiles",
		reason: "nodes and gateways follow their certificates alike",
	},
	{
		dir:       "internal/ops",
		mayImport: []string{"identity"},
		reason:    "nodes and gateways share the ops listener and the logger, which removes secrets",
	},
	{
		dir:    "test/testcert",
		reason: "test certificates know nothing of their users",
	},
	{
		dir:    "test/testbrowser",
		reason: "a browser knows pages only as HTML",
	},
	{
		dir:    "test/racedetector",
		reason: "how tests were built knows nothing of what they test",
	},
	{
		dir:    "internal/strictjson",
		reason: "the JSON reader serves request bodies and tokens alike, so it knows neither",
	},
	{
		dir:    "internal/machine",
		reason: "what the operating system says of the machine depends on nothing that runs on it",
	},
	{
		dir:       "test/virtualtime",
		mayImport: []string{"test/racedetector"},
		reason:    "a bubble of virtual time knows nothing of what is tested in it",
	},
	{
		dir:       "internal/callrecord",
		mayImport: []string{"identity"},
		reason:    "gateways and nodes share the encoding of call records, so it depends on neither",
	},
	{
		dir:       "revocation",
		mayImport: []string{"identity"},
		reason:    "the set knows handles and expiries; were it to know tokens or the log, neither could be tested or replaced without the other",
	},
	{
		dir:       "policy",
		mayImport: []string{"identity"},
		reason:    "a decision is a pure function of the domain; a policy that could reach the log, the cluster or a token could have side effects",
	},
	{
		dir:       "proofs",
		mayImport: []string{"identity", "internal/strictjson"},
		reason:    "what others have made is judged by what is passed in, keys, rules and the time, and by nothing else; were it to know the log or the network, a forged token could reach them",
	},
	{
		dir:       "test/hostile",
		mayImport: []string{"identity"},
		reason:    "whoever forges must not lean on the code that has to notice",
	},
	{
		dir:    "internal/metricset",
		reason: "a group of metrics does not depend on what it measures",
	},
	{
		dir:       "outbound",
		mayImport: []string{"internal/metricset"},
		reason:    "speaking safely to an address that somebody configured knows nothing of what is said; were it to know keys or events, each would soon have a client of its own that forgets one of the checks",
	},
	{
		dir:       "sessions",
		mayImport: []string{"identity"},
		reason:    "what a node remembers of the sessions that it started decides nothing; were it to know tokens or revocations, somebody would come to ask it instead of those",
	},
	{
		dir:       "policy/cedar",
		mayImport: []string{"identity", "policy"},
		reason:    "it implements the interface that policy declares, so that client and tokens do not link Cedar",
	},
	{
		dir:       "policy/arguments",
		mayImport: []string{"identity", "policy", "internal/strictjson"},
		reason:    "it parses untrusted JSON for policy, which must not bring dependencies",
	},
	{
		dir:       "policy/policytest",
		mayImport: []string{"identity", "policy", "policy/arguments"},
		reason:    "a file of cases is held to the engine from outside, so that nothing is decided for tests that is not decided for requests",
	},
	{
		dir:       "audit",
		mayImport: []string{"identity", "internal/privatefile", "internal/metricset"},
		reason:    "whoever decides hands over what it decided; were the log to know handlers, tokens or the cluster, what it holds could not be judged without them",
	},
	{
		dir:       "tokens",
		mayImport: []string{"identity", "policy", "internal/privatefile"},
		reason:    "whoever mints needs a Grant, which only policy makes, and declares the revocation check that it wants as an interface; so minting can be verified without a cluster",
	},
	{
		dir:       "fsm",
		mayImport: []string{"identity", "revocation"},
		reason:    "a replayed log must have no side effect: it may neither mint nor speak to the network",
	},
	{
		dir:       "cluster",
		mayImport: []string{"internal/privatefile", "internal/metricset"},
		reason:    "consensus, membership and transport carry bytes and indexes; were they to know the domain, every change of the domain would be a change of the protocol",
	},
	{
		dir:       "api/wire",
		mayImport: []string{"identity"},
		reason:    "wire types are shared with clients, who must not have to link a server",
	},
	{
		dir:       "receipt",
		mayImport: []string{"identity", "fsm", "cluster", "api/wire"},
		reason:    "the gateways' fence receives its transport and clocks from node, so tests can run it in virtual time",
	},
	{
		dir:       "api",
		mayImport: []string{"identity", "revocation", "policy", "policy/cedar", "proofs", "outbound", "sessions", "audit", "tokens", "fsm", "cluster", "api/wire", "internal/strictjson", "internal/forwarded"},
		reason:    "handlers use the layers below and are wired from above; importing server would close the circle",
	},
	{
		dir:       "api/oauth",
		mayImport: []string{"internal/devicecode", "api", "api/wire", "audit", "fsm", "identity", "policy", "proofs", "tokens"},
		reason:    reasonHandlers,
	},
	{
		dir:       "api/admin",
		mayImport: []string{"api", "api/wire", "fsm", "identity", "policy", "policy/cedar", "proofs", "sessions"},
		reason:    reasonHandlers,
	},
	{
		dir:       "api/decide",
		mayImport: []string{"api", "api/wire", "audit", "identity", "policy", "policy/cedar", "policy/arguments", "tokens"},
		reason:    reasonHandlers,
	},
	{
		dir:       "api/stream",
		mayImport: []string{"api", "api/wire", "identity", "revocation"},
		reason:    reasonHandlers,
	},
	{
		dir:       "api/trail",
		mayImport: []string{"api", "api/wire", "audit", "fsm", "identity", "internal/callrecord"},
		reason:    reasonHandlers,
	},
	{
		dir:       "client",
		mayImport: []string{"identity", "api/wire", "proofs", "tokens", "revocation"},
		reason:    "a client is linked into other people's programs; it must not bring raft, a database or an HTTP server",
	},
	{
		dir:       "internal/auditview",
		mayImport: []string{"identity", "api/wire", "client"},
		reason:    "the command line and the console interpret audit records alike",
	},
	{
		dir:       "web",
		mayImport: []string{"identity", "api/wire", "client"},
		reason:    "pages have no privileges of their own, so they reach the cluster only as a client",
	},
	{
		dir:       "login",
		mayImport: []string{"identity", "api/wire", "client", "web"},
		reason:    "the API makes every decision, so a faulty page cannot exceed its user's rights",
	},
	{
		dir:       "gateway/uplink",
		mayImport: []string{"identity", "api/wire", "client", "internal/metricset"},
		reason:    "ending calls and acknowledging stops works the same for every protocol, so it knows none",
	},
	{
		dir:       "gateway/spool",
		mayImport: []string{"identity", "api/wire", "client", "internal/callrecord", "internal/metricset", "internal/privatefile"},
		reason:    "the spool stores and uploads decisions, and takes no part in them",
	},
	{
		dir:    "gateway/http1",
		reason: "it sends requests to tools and nodes alike",
	},
	{
		dir:       "gateway/guard",
		mayImport: []string{"identity", "api/wire", "client", "tokens", "gateway/uplink", "gateway/spool", "internal/forwarded", "internal/metricset"},
		reason:    "one admission serves all transports, so it knows none of them",
	},
	{
		dir:       "gateway/upstream",
		mayImport: []string{"api/wire", "gateway/guard", "internal/textfile", "gateway/http1"},
		reason:    "it forwards only what the guard has admitted, and knows no protocol above HTTP",
	},
	{
		dir:       "gateway/mcp",
		mayImport: []string{"identity", "api/wire", "gateway/guard", "gateway/upstream", "internal/strictjson"},
		reason:    "it reads MCP messages, and leaves tokens, decisions and records to the guard",
	},
	{
		dir:       "gateway/stdio",
		mayImport: []string{"identity", "client", "gateway/guard", "gateway/mcp", "gateway/spool"},
		reason:    "it adds pipes and a child process to package mcp, so both transports enforce the same rules",
	},
	{
		dir:       "gateway",
		mayImport: []string{"identity", "api/wire", "client", "gateway/guard", "gateway/upstream", "gateway/mcp", "internal/ops", "internal/tlsfiles", "internal/textfile", "internal/strictjson", "gateway/http1"},
		reason:    "a gateway has no privileges of its own, so it reaches the cluster only as a client",
	},
	{
		dir:       "console",
		mayImport: []string{"identity", "api/wire", "client", "web", "login", "audit", "internal/auditview"},
		reason:    "the console has no privileges, so it reaches the state only as a client",
	},
	{
		dir:       "node",
		mayImport: []string{"identity", "revocation", "policy", "policy/cedar", "proofs", "outbound", "sessions", "audit", "tokens", "fsm", "cluster", "receipt", "api", "api/wire", "internal/privatefile"},
		reason:    "the protocols between members implement the ports of api; they know neither its handlers nor the configuration file",
	},
	{
		dir:       "server",
		mayImport: []string{"identity", "policy", "policy/cedar", "proofs", "outbound", "sessions", "audit", "fsm", "cluster", "node", "web", "login", "api", "api/oauth", "api/admin", "api/decide", "api/stream", "api/trail", "internal/machine", "internal/tlsfiles", "internal/ops", "console"},
		reason:    "the composition root may hold everything below it and nothing above",
	},
	{
		dir:    "bench/result",
		reason: "what a benchmark found outlives the code that found it; were it to know that code, a change of the engine would change what old files mean",
	},
	{
		dir:       "bench/compare",
		mayImport: []string{"bench/result"},
		reason:    "runs are compared by what their files say, whenever and wherever they ran",
	},
	{
		dir:       "bench/report",
		mayImport: []string{"bench/result", "bench/compare"},
		reason:    "what is shown of a result is made from the result alone, or one from a file could not be shown",
	},
	{
		dir:       "bench/load",
		mayImport: []string{"bench/result"},
		reason:    "a generator knows requests and answers as bytes; were it to know what they mean, it would come to spare the server it measures",
	},
	{
		dir:       "bench",
		mayImport: []string{"identity", "revocation", "policy", "tokens", "fsm", "cluster", "api", "api/wire", "client", "server", "gateway", "bench/load", "bench/result", "bench/report", "internal/machine"},
		reason:    "a benchmark measures the parts and the whole from outside; nothing but the command stands above it (of cluster it takes the figures of the protocols that it simulates)",
	},
	{
		dir:       "cmd/deputy",
		mayImport: []string{"identity", "policy", "policy/cedar", "policy/policytest", "audit", "api/wire", "tokens", "client", "server", "bench", "bench/load", "bench/result", "bench/report", "bench/compare", "internal/privatefile", "internal/machine", "gateway", "gateway/mcp", "gateway/stdio", "internal/textfile", "internal/auditview"},
		reason:    "the command turns flags into options and answers into text; what it needs of the inner packages it asks of server or over the wire",
	},
	{
		dir:       "test/testcluster",
		mayImport: []string{"identity", "cluster", "api/wire", "client", "server"},
		reason:    "a cluster in one process starts what an operator starts; reaching around server would test something else",
	},
	{
		dir:       "test/testgateway",
		mayImport: []string{"api/wire", "client", "gateway", "test/testcluster"},
		reason:    "it starts what an operator starts",
	},
	{
		dir:    "test/testbinary",
		reason: "what builds the binary for tests knows it as a command only",
	},
	{
		dir:       "test/faults",
		mayImport: []string{"identity", "api/wire", "client", "test/testbinary"},
		reason:    "the fault tests drive real binaries from outside, as a user would",
	},
	{
		dir:       "test/interop",
		mayImport: []string{"identity", "api/wire", "client", "test/testbinary"},
		reason:    "clients that others wrote are driven against real binaries from outside, as their users do; what they need of a node they ask over the wire",
	},
	{
		dir:       "test/sim",
		mayImport: []string{"identity", "revocation", "policy", "tokens", "fsm", "cluster"},
		reason:    "the laboratory wires the parts that hold the promises the way server does, without the parts that need a socket or a real clock; nothing may stand on it",
	},
	{
		dir:       "test/compat",
		mayImport: []string{"test/testbinary"},
		reason:    "what was released is compared from outside, so that the same code can list an old version",
	},
	{
		dir:       "test/thirdparty",
		mayImport: []string{"identity", "api/wire", "client", "server", "test/testcluster"},
		reason:    "software of others meets a whole cluster over the wire; of server it sets the issuer, as an operator does",
	},
	{
		dir:    "test/mutants",
		reason: "the mutation check knows the project as text and runs it as a command: were it to import a part, a broken part would break the check",
	},
	{
		dir:    "test/archtest",
		reason: "the rules must not depend on the code that they check",
	},
	{
		dir:       "deploy",
		mayImport: []string{"server"},
		reason:    "the samples are only read",
	},
}

// restricted says that a package may be imported in a few places only.
type restricted struct {
	path      string   // import path; those below it are meant as well
	users     []string // the packages that may import it; empty: only tests may
	alsoTests bool     // tests of all other packages may import it too
	testsOf   []string // tests of these packages may import it too
	reason    string
}

var restrictions = []restricted{
	{
		path:      "github.com/valyala/fasthttp",
		users:     []string{"api", "api/oauth", "api/admin", "api/decide", "api/stream", "api/trail", "bench", "gateway"},
		alsoTests: true,
		reason:    "its request buffers die with the handler; whoever sees one must know that rule (bench needs it for the ceiling it compares with)",
	},
	{
		path:   "github.com/fasthttp",
		users:  []string{"api", "proxy"},
		reason: "its request buffers die with the handler; whoever sees one must know that rule",
	},
	{
		path:    "github.com/lestrrat-go/jwx",
		users:   []string{"tokens"},
		testsOf: []string{"proofs"},
		reason:  "its parsers accept many spellings of one token and it is frozen by its authors; behind tokens it can be replaced (in the tests of proofs it is the judge: what is accepted there it must accept too)",
	},
	{
		path:      "github.com/hashicorp/raft",
		users:     []string{"cluster", "fsm", "bench", "test/sim"},
		alsoTests: true,
		reason:    "others that hold raft types would decide by them, such as by LastContact, which proves nothing (bench and tests feed a state machine without a cluster; the laboratory gives raft a network and disks that fail)",
	},
	{
		path:   "github.com/hashicorp/raft-boltdb",
		users:  []string{"cluster", "test/faults"},
		reason: "the log's storage is a private matter of consensus (the fault tests read it to aim and judge damage)",
	},
	{
		path:   "github.com/hashicorp/raft-autopilot",
		users:  []string{"cluster"},
		reason: "who votes is a private matter of consensus",
	},
	{
		path:   "go.etcd.io/bbolt",
		users:  []string{"cluster", "test/faults"},
		reason: "the log's storage is a private matter of consensus (the fault tests read it to aim and judge damage)",
	},
	{
		path:   "github.com/hashicorp/memberlist",
		users:  []string{"cluster"},
		reason: "gossip carries keys and bytes; who knows their meaning must not know the carrier",
	},
	{
		path:   "github.com/cedar-policy/cedar-go",
		users:  []string{"policy/cedar"},
		reason: "a policy language is what policies are written in and no more; who decides by its types would decide beside the model's own rules (its parser, validator and syntax tree are still called experimental by their authors: behind policy they can change)",
	},
	{
		path:   "github.com/spf13/cobra",
		users:  []string{"cmd/deputy"},
		reason: "flags end where options begin",
	},
	{
		path:      "github.com/stretchr/testify",
		users:     []string{"test/testcluster", "test/faults", "test/testbrowser", "test/testcert", "test/testgateway"},
		alsoTests: true,
		reason:    "it is for tests and must not end up in the binary",
	},
	{
		path:      "github.com/getkin/kin-openapi",
		alsoTests: true,
		reason:    "it is the judge of our answers in tests and must not end up in the binary",
	},
	{
		path:      "github.com/santhosh-tekuri/jsonschema",
		alsoTests: true,
		reason:    "it is the judge of our answers in tests and must not end up in the binary",
	},
	{
		path:      "github.com/anishathalye/porcupine",
		alsoTests: true,
		reason:    "it judges histories in tests and must not end up in the binary",
	},
	{
		path:      "golang.org/x/oauth2",
		alsoTests: true,
		reason:    "it stands for the clients that others have, in tests, and must not end up in the binary",
	},
	{
		path:      "github.com/coreos/go-oidc",
		alsoTests: true,
		reason:    "it stands for the clients that others have, in tests, and must not end up in the binary",
	},
	{
		path:      "github.com/zitadel/oidc",
		users:     []string{"test/thirdparty"},
		alsoTests: true,
		reason:    "it stands for the clients that others have, in tests, and must not end up in the binary",
	},
	{
		path:      "github.com/modelcontextprotocol/go-sdk",
		users:     []string{"test/thirdparty"},
		alsoTests: true,
		reason:    "it stands for the clients that others have, in tests, and must not end up in the binary",
	},
	{
		path:      "pgregory.net/rapid",
		alsoTests: true,
		reason:    "it is for tests and must not end up in the binary",
	},
	{
		path:      "go.uber.org/goleak",
		alsoTests: true,
		reason:    "it is for tests and must not end up in the binary",
	},
	{
		path:      "testing",
		users:     []string{"test/testcluster", "test/faults", "test/virtualtime", "test/testbrowser", "test/testcert", "test/testgateway"},
		alsoTests: true,
		reason:    "a binary that imports testing has its flags",
	},
	{
		path:   "testing/synctest",
		users:  []string{"test/virtualtime"},
		reason: "in a bubble of its own the race detector dies now and then, and kills the process, where two timers fire at once; virtualtime.Test prevents it",
	},
	{
		path:      "unsafe",
		users:     []string{"tokens", "api", "revocation", "client", "gateway/http1"},
		alsoTests: true,
		reason:    "only where a measured hot path asks for it, or a system call that the standard library has no function for, in one place that states the lifetime rule",
	},
}

// stdlibOnly are packages that import the standard library and the packages they may, but no other module than besides has.
var stdlibOnly = map[string]string{
	"internal/strictjson": "client links it through proofs, so it may add only jsontext, which has no dependencies",
	"identity":            "the domain must outlive every dependency",
	"proofs":              "what reads the bytes of strangers is to be read in full, and to mean what the RFCs say rather than what a library took them for",
	"policy":              "client imports it through tokens, and must not bring dependencies",
	"policy/cedar":        "what decides about authority is to be read in full; of other people's code there is the language that policies are written in, and nothing else",
	"revocation":          "the set is on every hot path and holds the promise of the project; nobody else's code belongs there",
	"sessions":            "it is filled at every mint and bounded by bytes that it counts itself",
	"api/wire":            "wire types are linked into other people's programs",
	"client":              "a client is linked into other people's programs and adds no dependency of its own",
}

// besides are the modules that such a package imports all the same.
var besides = map[string][]string{
	"internal/strictjson": {"github.com/go-json-experiment/json/jsontext"},
	"policy/cedar":        {"github.com/cedar-policy/cedar-go"},
}

// noOutside are packages of the standard library that a package without I/O does not import.
var noOutside = []string{
	"os", "os/exec", "os/signal", "net", "net/http", "io/fs", "path/filepath", "syscall", "log", "log/slog",
	"database/sql", "math/rand", "math/rand/v2", "crypto/rand",
}

// pure are packages without I/O, clock and randomness.
var pure = map[string]string{
	"identity":     "everything in the domain may run inside a replicated state machine",
	"policy/cedar": "a verdict must follow from the facts alone",
	"policy":       "a decision must follow from its request alone, or it can't be explained afterwards",
	"proofs":       "what a token is worth must follow from its bytes, the keys and the time that was passed in, or no test could show it",
	"sessions":     "the time comes with the session or the question, so that what has ended is one thing to all who ask",
}

// deterministic are packages in which the same input gives the same state on every node.
var deterministic = map[string]string{
	"fsm": "replicas that read a clock or a die drift apart; times and ids enter before the log",
}

// stopwatches are files of such packages that measure how long something took, for a metric or a log line, and
// keep the result out of the state.
var stopwatches = []string{"fsm/snapshot.go", "fsm/restore.go"}

// excused are package variables that hold state all the same, each with the reason why it does no harm.
var excused = map[string]string{
	"api.fieldCache":        "what it remembers of a type is a constant of the program",
	"testcluster.handedOut": "the ports that it counts are the machine's, whoever asks for them",
}

// Reasons for the rules in conventions_test.go.
const (
	reasonInit  = "init() runs before anybody could pass it an option, in an order nobody reads; use a constructor"
	reasonSleep = "a test that sleeps is slow when all is well and fails when the machine is busy; wait for the condition with a deadline, or use test/virtualtime"
	reasonState = "package state can't be given to three nodes in one process; hold it in a value that somebody makes"
)
