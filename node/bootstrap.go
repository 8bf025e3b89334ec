package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/privatefile"
	"github.com/deputy-id/deputy/policy/cedar"
)

// rootTokenPrefix begins the text of every API token; api makes the others.
const rootTokenPrefix = "dpt_"

// ensureBootstrapped makes the first node's cluster usable: member table, settings, root token, in that order,
// each only where it is missing. A node that died half-way through takes up where it was.
func (n *Node) ensureBootstrapped(ctx context.Context) error {
	if !n.cluster.HasState() {
		if err := n.cluster.Bootstrap(ctx); err != nil {
			return fmt.Errorf("starting a new cluster: %w", err)
		}
	}
	return n.retry(ctx, "starting the new cluster", func(ctx context.Context) error {
		if len(n.fsm.View().Members()) > 1 {
			return nil // long past its beginnings
		}
		if !n.cluster.IsLeader() {
			return errors.New("this node is not the leader yet")
		}
		if err := n.cluster.Barrier(ctx); err != nil {
			return err
		}
		return n.bootstrapSteps(ctx)
	})
}

// finishBootstrap is ensureBootstrapped for a node that has been started before. The end of ctx is no failure.
func (n *Node) finishBootstrap(ctx context.Context) error {
	err := n.ensureBootstrapped(ctx)
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func (n *Node) bootstrapSteps(ctx context.Context) error {
	view := n.fsm.View()
	if _, ok := view.Member(n.id); !ok {
		if _, err := n.proposer.commit(ctx, n.id, fsm.AdmitMember{Member: n.self()}); err != nil {
			return fmt.Errorf("admitting the first member: %w", err)
		}
	}
	if view.Settings().ClusterID == "" {
		newest := fsm.SetFormat{Format: fsm.LatestFormat, Members: len(n.fsm.View().AllMembers())}
		if _, err := n.proposer.commit(ctx, n.id, newest); err != nil {
			return fmt.Errorf("beginning with the newest format: %w", err)
		}
		settings, err := n.firstSettings()
		if err != nil {
			return err
		}
		if _, err := n.proposer.commit(ctx, n.id, fsm.PutSettings{Settings: settings}); err != nil {
			return fmt.Errorf("writing the first settings: %w", err)
		}
	}
	if len(view.APITokens("", 1)) > 0 {
		return nil
	}
	// Before the token, which ends the bootstrap: a cluster that is only upgraded has it, and decides by itself.
	if view.PoliciesRevision() == 0 {
		if err := n.shipPolicies(ctx); err != nil {
			return err
		}
	}
	return n.makeRootToken(ctx)
}

// shipPolicies gives a new cluster the policies that come along, in one command: all of them or none.
func (n *Node) shipPolicies(ctx context.Context) error {
	var all fsm.Batch
	for _, p := range cedar.Shipped() {
		all.Bodies = append(all.Bodies, fsm.PutPolicy{Policy: p, IfAbsent: true})
	}
	if _, err := n.proposer.commit(ctx, n.id, all); err != nil {
		return fmt.Errorf("writing the first policies: %w", err)
	}
	return nil
}

func (n *Node) firstSettings() (identity.Settings, error) {
	clusterID := n.newID("cls_")
	settings := identity.Settings{
		ClusterID: clusterID, Issuer: cmp.Or(n.o.Issuer, n.o.PublicURL), ExternalURLs: n.o.ExternalURLs,
		OfflineTTLSeconds: identity.DefaultOfflineTTLSeconds, LeaseMillis: identity.DefaultLeaseMillis,
		GossipKeys: n.cluster.GossipKeys(), KeyRotationSeconds: identity.DefaultKeyRotationSeconds, ProtectPolicies: true,
	}
	return settings, settings.Validate()
}

// makeRootToken writes the token to its file before it is committed: a crash in between leaves a file with a
// token that doesn't work and is made again, never a cluster without an admin.
func (n *Node) makeRootToken(ctx context.Context) error {
	secret := randomBytes(32)
	text := rootTokenPrefix + base64.RawURLEncoding.EncodeToString(secret)
	if n.o.RootTokenFile != "" {
		if err := privatefile.Replace(n.o.RootTokenFile, []byte(text+"\n")); err != nil {
			return fmt.Errorf("root_token_file: %w", err)
		}
	}
	now := n.now()
	id := n.newID(identity.PrefixAPIToken)
	hash := identity.HashSecret(text)
	token := identity.APIToken{ID: id, Name: "root", Hash: hash[:], Roles: []identity.Role{identity.RoleAdmin}, Created: now}
	if _, err := n.proposer.commit(ctx, n.id, fsm.CreateAPIToken{APIToken: token}); err != nil {
		return fmt.Errorf("committing the root token: %w", err)
	}
	n.rootToken.Store(&text)
	if n.o.RootTokenFile == "" && !n.o.Cluster.InMemory {
		n.logger.Warn("no root_token_file is set, so the root token is lost; set one and start again with an empty data folder")
	}
	return nil
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.Read(b) // never returns an error
	return b
}

func (n *Node) newID(prefix string) string {
	return identity.NewID(prefix, n.now(), [10]byte(randomBytes(10)))
}

// RootToken is the admin token that this process made at bootstrap, or "".
func (n *Node) RootToken() string {
	if text := n.rootToken.Load(); text != nil {
		return *text
	}
	return ""
}
