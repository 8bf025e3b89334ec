package main

import (
	"cmp"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

// removalPatience is what a removal may take: the end of the node's lease, at most a minute, and some commits.
const removalPatience = 90 * time.Second

func clusterDrain(r resource) *cobra.Command {
	var undo bool
	cmd := r.item("drain", "Stop a node from minting and leading, before removal or maintenance", "\n--undo", func(in *input) (any, error) {
		drain, err := in.client.DrainMember(in.ctx, in.id, !undo)
		return view{value: drain, draw: func(s *sheet) {
			s.field("Node", drain.ID)
			s.field("Draining", yesNo(drain.Draining))
			if drain.Draining {
				s.field("Next", "deputy cluster remove "+drain.ID+", or stop it for maintenance; --undo ends the drain")
			}
		}}, err
	})
	cmd.Long = `A drained node transfers leadership and responds to token requests with 503. It reports that it is not ready, so
load balancers skip it. It still checks tokens. --undo ends the drain.`
	cmd.Flags().BoolVar(&undo, "undo", false, "let the node mint and lead again")
	return cmd
}

func (a *app) clusterRemove(r resource) *cobra.Command {
	const examples = "--reason 'disk failed'\n--compromised --reason INC-42"
	var reason string
	var compromised *bool
	cmd := r.item("remove", "Remove a node permanently; its id cannot be reused", examples, func(in *input) (any, error) {
		removed, err := in.client.RemoveMember(in.ctx, in.id, reason)
		return view{value: removed, draw: func(s *sheet) {
			s.field("Removed", removed.ID)
			if *compromised {
				s.field("Its tokens", "are revoked")
			} else {
				s.field("Its tokens", "remain valid until they expire")
			}
			s.field("Next", "its process exits automatically; its data folder cannot be used again")
		}}, err
	})
	cmd.Long = `Remove a node permanently. First the node releases its lease, or the lease expires. Then the node leaves the
cluster, and the gossip key is replaced. Tokens that it signed remain valid until they expire.

Use --compromised if its keys may have leaked. With --force, writes may stop until another voter returns.`
	a.waits(cmd, removalPatience)
	cmd.Flags().StringVar(&reason, "reason", "", "reason to record with the removal")
	optionFlag(cmd, client.Force(), "force", "remove the node even if the cluster may lose its quorum")
	compromised = optionFlag(cmd, client.Compromised(), "compromised", "revoke all tokens that the node signed")
	return cmd
}

func clusterRotateKeys(r resource) *cobra.Command {
	cmd := r.command("rotate-keys [NODE]", "Rotate the token signing key of one node or all nodes", "\nn2", func(in *input) (any, error) {
		change, err := in.client.RotateKey(in.ctx, in.id)
		return view{value: change, draw: func(s *sheet) {
			s.field("Requested", "a new token key at "+cmp.Or(in.id, "every node"))
			s.field("Watch", "deputy cluster status shows the key that each node signs with")
		}}, err
	})
	cmd.Long = `Each node publishes its next key and signs with it once all other nodes have it. The old key remains valid until
its last token expires. Clients see no interruption.`
	cmd.Args = cobra.MaximumNArgs(1)
	cmd.ValidArgsFunction = r.completeIDs
	return cmd
}

func clusterRotateGossip(r resource) *cobra.Command {
	return r.command("rotate-gossip-key", "Rotate the key that encrypts gossip", "", func(in *input) (any, error) {
		change, err := in.client.RotateGossipKey(in.ctx)
		return summary(change, "Rotating", "the gossip key; each step waits for every node"), err
	})
}

func (a *app) clusterSettings() *cobra.Command {
	r := resource{app: a, path: "cluster settings"}
	show := r.command("show", "Show the cluster settings", "", func(in *input) (any, error) {
		return in.client.Settings(in.ctx)
	})
	f := settingsForm()
	set := r.command("set", "Change cluster settings", "--lease 2s --offline-ttl 2m --key-rotation 720h", f.submit(a, f.patch, func(in *input) (any, error) {
		return in.client.PatchSettings(in.ctx, in.body)
	}))
	set.Flags().AddFlagSet(&f.flags)
	return group(&cobra.Command{Use: "settings", Short: "Show and change the cluster settings"}, show, conditional(set))
}

func settingsForm() *form {
	var s wire.Settings
	f := &form{}
	f.field("lease_milliseconds", durationValue{&s.LeaseMilliseconds, time.Millisecond}, "lease",
		"duration of a node's lease, 500ms to 60s; a fence waits at most this long")
	f.field("offline_token_ttl_seconds", inSeconds(&s.OfflineTokenTTLSeconds), "offline-ttl", "maximum token lifetime for applications that verify offline")
	f.field("key_rotation_seconds", inSeconds(&s.KeyRotationSeconds), "key-rotation", "interval between token key rotations, 1h to 8760h; 0 for manual rotation")
	f.field("operators_add_nodes", &s.OperatorsAddNodes, "operators-add-nodes",
		"let operators create join tokens; this equals admin access, because every service trusts a node's tokens")
	f.field("external_urls", &s.ExternalURLs, "external-url", "additional URL of the cluster (repeatable; replaces the list)")
	f.field("protect_policies", &s.ProtectPolicies, "protect-policies", "refuse changes by provisioners that weaken an enforced policy; if false, only warn")
	f.field("default_signing_alg", (*string)(&s.DefaultSigningAlg), "default-signing-alg", "default signature algorithm of new applications: EdDSA or ES256")
	return f
}

func (a *app) showSettings(settings *wire.Settings) error {
	return a.show(settings, func(s *sheet) {
		s.field("Cluster", settings.ClusterID)
		s.field("Issuer", settings.Issuer)
		for _, u := range settings.ExternalURLs {
			s.field("Also at", u)
		}
		s.field("Lease", (time.Duration(settings.LeaseMilliseconds) * time.Millisecond).String())
		s.field("Offline tokens", "at most "+secondsText(settings.OfflineTokenTTLSeconds))
		rotation := "only by command"
		if settings.KeyRotationSeconds > 0 {
			rotation = fmt.Sprint("every ", secondsText(settings.KeyRotationSeconds))
		}
		s.field("Token keys", "rotated "+rotation)
		if settings.OperatorsAddNodes { // a server of the first release does not report it
			s.field("Nodes", "added by admins and operators, which gives operators admin access")
		}
		if settings.DefaultSigningAlg == identity.ES256 {
			s.field("Signatures", "ES256 for new applications")
		}
		s.field("Policies", protectionText(settings))
		if settings.RevocationsKeptSeconds > 0 {
			s.field("Revocations", fmt.Sprint("known for ", time.Duration(settings.RevocationsKeptSeconds)*time.Second, " at least"))
		}
	})
}

// protectionText reports whether provisioners can get around policies by changing what these read.
func protectionText(settings *wire.Settings) string {
	if settings.ProtectPolicies {
		return "protected: only admins can make changes that weaken them"
	}
	return "not protected: provisioners can weaken them (deputy cluster settings set --protect-policies)"
}
