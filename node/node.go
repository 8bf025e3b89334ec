// Package node holds the protocols between members that know the domain: joining, leases, denies, fences, removal, key
// rotation, restore, one-time statements, and queries to all members.
//
// Package cluster below carries bytes and indexes. Package api declares the ports that a Node implements. rpc.go lists
// every call between members.
package node

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/outbound"
	"github.com/deputy-id/deputy/receipt"
	"github.com/deputy-id/deputy/revocation"
	"github.com/deputy-id/deputy/tokens"
)

// Options configure a Node.
type Options struct {
	Cluster cluster.Options // id, folder, addresses and tuning; New adds the key, the state machine and the callbacks
	Audit   audit.Options   // limits and sinks; New adds the folder, the key and the callbacks

	// A node with an empty data folder needs one of these two.
	Bootstrap bool
	JoinToken string

	// Only a bootstrap uses these.
	Issuer        string // "": PublicURL
	ExternalURLs  []string
	RootTokenFile string

	PublicURL      string
	Version        string
	RecoverQuorum  bool // make this node the only member before it starts
	DiskReserveMiB int
	SessionsMiB    int
	LeaseRenewal   time.Duration // zero: once a second
	GossipStepWait time.Duration // zero: a minute

	Certificates iter.Seq2[string, time.Time] // the setting and expiry of each TLS certificate; nil: none

	Webhooks        *outbound.Webhooks
	ApprovalTargets []string // ids of the webhooks that receive approval events

	Go         func(task func(context.Context) error) // runs a task until the process stops; an error stops the process
	Fail       func(error)                            // stops the process
	FreeBytes  func(path string) (uint64, error)      // nil: ask the kernel
	Clock      func() time.Time
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Node is one member of a cluster.
type Node struct {
	o      Options
	id     string
	logger *slog.Logger

	fsm      *fsm.FSM
	revoked  *revocation.Set
	journal  *revocation.Journal // of revoked
	cluster  *cluster.Node
	rpc      methods
	api      API
	proposer *proposer

	lease   *cluster.Lease
	ticks   *cluster.Ticks
	grants  *cluster.Grants
	fences  *cluster.Fences
	watcher *fenceWatcher
	denials *denials
	pending *pendingStops

	tokenKeys *tokenKeys
	es256Keys *tokenKeys
	keyring   atomic.Pointer[keyringAt]
	minter    *tokens.Minter
	verifier  *tokens.Verifier

	disk      *diskReserve
	sessions  *startedSessions
	oneTime   *oneTime
	gateways  *receipt.Tracker
	audit     *auditTrail
	gossip    gossipKeys
	rekeying  gossipRotation
	restoring sync.Mutex // held while a restore runs
	rootToken atomic.Pointer[string]
}

// New opens the data folder and binds the cluster's addresses. After an error nothing stays open.
func New(o Options) (*Node, error) {
	n := &Node{o: o, id: o.Cluster.NodeID, logger: o.Logger, revoked: revocation.NewSet()}
	n.journal = revocation.NewJournal(n.revoked)
	n.fsm = fsm.New(fsm.Options{Revocations: n.revoked, Journal: n.journal, Halt: o.Fail, Logger: o.Logger, Registerer: o.Registerer})
	for _, open := range []func() error{n.openData, n.openKeys, n.openDisk, n.recoverQuorum, n.openTokens, n.openCluster} {
		if err := open(); err != nil {
			return nil, err
		}
	}
	if err := n.openProtocols(); err != nil {
		return nil, errors.Join(err, n.cluster.Stop(context.Background()))
	}
	return n, nil
}

func (n *Node) openData() (err error) {
	if err := os.MkdirAll(n.o.Cluster.DataDir, 0o700); err != nil {
		return fmt.Errorf("making the data folder: %w", err)
	}
	if n.o.Cluster.Key, err = cluster.LoadOrCreateNodeKey(n.path("node.key")); err != nil {
		return err
	}
	return n.dropSpools()
}

// cachedTokens bounds the cache of verified tokens. An entry takes 1.3 kB, so the cache takes about 90 MB.
const cachedTokens = 1 << 16

func (n *Node) openTokens() (err error) {
	cache := tokens.NewCache(cachedTokens)
	if n.minter, err = tokens.NewMinter(tokens.MinterOptions{Issuer: n.issuer, Checker: n.revoked, Cache: cache}); err != nil {
		return err
	}
	n.verifier, err = tokens.NewVerifier(tokens.VerifierOptions{Keys: n.publicKeys, Checker: n.revoked, Issuer: n.issuer, Cache: cache, Now: n.now})
	return err
}

// clusterOptions completes Options.Cluster for a state machine.
func (n *Node) clusterOptions(state *fsm.FSM) cluster.Options {
	o := n.o.Cluster
	o.FSM, o.Directory, o.Applied = state, directory{state}, state
	o.Pack, o.Digest = fsm.Pack, state.Digest
	o.Logger, o.Registerer = n.logger, n.o.Registerer
	// A node that leads with a stuck disk, or is wrong about its log, is worse than none.
	o.OnDiskFailure = func(err error) { n.o.Fail(fmt.Errorf("the disk of %s: %w", o.DataDir, err)) }
	return o
}

func (n *Node) openCluster() (err error) {
	o := n.clusterOptions(n.fsm)
	o.OnQuarantine = func(q *cluster.Quarantine) { n.lease.Forfeit(q) }
	o.OnDeny = func(origin string, payload []byte) { n.denials.onDeny(origin, payload) }
	n.cluster, err = cluster.New(o)
	return err
}

func (n *Node) openProtocols() (err error) {
	n.grants = cluster.NewGrants(cluster.BootTime)
	n.proposer = &proposer{cluster: n.cluster, clock: n.newClockGuard(), leads: n.grants.Lead, admit: n.disk.admit, view: n.fsm.View}
	n.ticks = cluster.NewTicks(func(ctx context.Context) (uint64, error) {
		result, err := n.proposer.commit(ctx, n.id, fsm.Tick{})
		return result.Index, err
	})
	n.lease = cluster.NewLease(n.leaseOptions())
	n.exposeLease()
	n.fences = n.newFences()
	n.watcher = n.newFenceWatcher()
	n.o.Registerer.MustRegister(n.fences)
	n.sessions, n.oneTime = n.newSessions(), n.newOneTime()
	n.gateways = n.newGatewayTracker()
	n.denials = newDenials(n.id, n.journal, n.cluster, n.o.Clock, n.leaseBound, n.logger, n.o.Registerer)
	if n.pending, err = openPending(n.path("pending"), n.denials.deny, n.settlePending, n.logger); err != nil {
		return err
	}
	n.audit = &auditTrail{n: n}
	n.serveMethods() // first, because an open audit log sends checkpoints
	return n.openAudit()
}

// WithPorts adds this node's state and ports to the options of an API.
func (n *Node) WithPorts(o api.Options) api.Options {
	o.NodeID, o.FSM, o.Proposer = n.id, n.fsm, n.proposer
	o.Minter, o.Verifier, o.Keys = n.minter, n.verifier, n.publicKeys
	o.Revocations, o.Journal, o.Denials = n.revoked, n.journal, stops{n.denials, n.pending}
	o.Freshness, o.Cluster, o.PolicyHits = n, n, n
	o.Suspect = n.cluster.Suspect
	o.OneTime, o.Sessions, o.Gateways = n.oneTime, n.sessions, n.gateways
	o.Audit, o.Trail = n.audit, n.audit
	return o
}

// Cluster returns the consensus and transport below this node.
func (n *Node) Cluster() *cluster.Node { return n.cluster }

// View returns the newest replicated state.
func (n *Node) View() *fsm.View { return n.fsm.View() }

func (n *Node) path(name string) string { return filepath.Join(n.o.Cluster.DataDir, name) }
