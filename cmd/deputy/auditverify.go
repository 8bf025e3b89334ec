package main

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/client"
)

// maxWitnesses bounds a file of checkpoints and keys.
const maxWitnesses = 64 << 20

// witnesses are what a log is judged by: the keys of the nodes, and what the others hold of it.
type witnesses struct {
	keys        map[string]ed25519.PublicKey
	checkpoints []audit.Checkpoint
}

func readWitnesses(text []byte) (w witnesses, err error) {
	var all struct {
		Checkpoints []audit.Checkpoint `json:"checkpoints"`
		Keys        []wire.AuditKey    `json:"keys"`
	}
	if err := json.Unmarshal(text, &all); err != nil {
		return w, fmt.Errorf("expected the output of 'deputy audit checkpoints -o json': %w", err)
	}
	w = witnesses{keys: map[string]ed25519.PublicKey{}, checkpoints: all.Checkpoints}
	for _, k := range all.Keys {
		if len(k.Key) != ed25519.PublicKeySize {
			return w, fmt.Errorf("the key of node %s has %d bytes instead of %d", k.Node, len(k.Key), ed25519.PublicKeySize)
		}
		w.keys[k.Node] = k.Key
	}
	if len(w.keys) == 0 {
		return w, errors.New("no keys were found")
	}
	return w, nil
}

// witnesses reads the file, or asks the cluster.
func (a *app) witnesses(ctx context.Context, file string) (w witnesses, err error) {
	var text []byte
	if file != "" {
		if text, err = a.readFile(file, maxWitnesses); err != nil {
			return w, err
		}
		if w, err = readWitnesses(text); err != nil {
			return w, fmt.Errorf("%s: %w", file, err)
		}
		return w, nil
	}
	err = a.call(ctx, func(ctx context.Context, c *client.Client) error {
		held, err := c.AuditCheckpoints(ctx)
		if err != nil {
			return err
		}
		a.noteSilent(held.Nodes)
		text, err = json.Marshal(held)
		return err
	})
	if err != nil {
		return w, err
	}
	return readWitnesses(text)
}

func (a *app) auditVerify() *cobra.Command {
	var keys string
	var peers []string
	cmd := &cobra.Command{
		Use:   "verify [DIR|FILE]",
		Short: "Verify a node's audit log and report the first invalid record",
		Long: `Check a node's audit log: its folder, or a copy of it (default: the current folder).
Given one segment (.jsonl or .jsonl.zst), the command checks only the records in that file.

The command detects any changed byte and any missing record. It also detects a truncated log, because the signed
file "head" records where the log ends. If you copy the log of a running node, copy that file first.

The keys and the checkpoints of other nodes come from the cluster. To verify without a cluster, pass the output of
'deputy audit checkpoints -o json' to --keys. The exit code is 1 if the log has any problem.`,
		Example: `  deputy audit verify /var/lib/deputy/data/audit
  deputy audit checkpoints -o json > witnesses.json
  deputy audit verify ./copy-of-audit --keys witnesses.json`,
		Args: cobra.MaximumNArgs(1),
		RunE: a.local(func(ctx context.Context, args []string) error {
			w, err := a.witnesses(ctx, keys)
			if err != nil {
				return fmt.Errorf("getting the keys of the nodes: %w", err)
			}
			for _, file := range peers {
				more, unreadable, err := audit.ReadCheckpoints(file)
				if err != nil {
					return err
				}
				if unreadable > 0 {
					a.note("warning: %d lines of %s are not checkpoints", unreadable, file)
				}
				w.checkpoints = append(w.checkpoints, more...)
			}
			dir := "."
			if len(args) > 0 {
				dir = args[0]
			}
			if inner := filepath.Join(dir, "audit"); isFolder(inner) { // a data folder
				dir = inner
			}
			report, err := audit.Verify(ctx, dir, audit.VerifyOptions{Keys: w.keys, Checkpoints: w.checkpoints})
			if err != nil {
				return err
			}
			return a.showReport(dir, report)
		}),
	}
	cmd.Flags().StringVar(&keys, "keys", "", "file with keys and checkpoints, from 'deputy audit checkpoints -o json'; - is standard input (default: ask the cluster)")
	cmd.Flags().StringArrayVar(&peers, "peers", nil, "read more checkpoints from another node's peers.jsonl (repeatable)")
	return cmd
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

func (a *app) showReport(dir string, r *audit.Report) error {
	label, verdict := "Folder", "The log is intact."
	if !isFolder(dir) {
		label, verdict = "File", "The records in this file are intact. Verify the folder to detect missing records."
	}
	err := a.show(r, func(s *sheet) {
		s.field(label, dir)
		s.field("Node", r.Node)
		s.field("Log", r.Log)
		s.field("Records", fmt.Sprintf("%d, from %d to %d, in %d files", r.Records, r.First, r.Last, r.Segments))
		s.field("Signed", fmt.Sprintf("by %d checkpoints; %d held elsewhere agree", r.Checkpoints, r.Witnessed))
		switch {
		case r.Closed:
			s.field("Sealed", fmt.Sprintf("through record %d, where the node has closed it", r.Sealed))
		case r.Sealed > 0:
			s.field("Sealed", fmt.Sprintf("through record %d", r.Sealed))
		}
		if r.Unsigned > 0 {
			s.field("No checkpoint yet", fmt.Sprintf("of %d records at the end", r.Unsigned))
		}
		if r.Sealed > 0 && r.Last > r.Sealed {
			s.field("Not sealed yet", fmt.Sprintf("%d records at the end", r.Last-r.Sealed))
		}
		if r.Unusable > 0 {
			s.field("Ignored", fmt.Sprintf("%d checkpoints without a valid signature from a known node", r.Unusable))
		}
		for i := range r.Problems {
			s.field("Problem", r.Problems[i].String())
		}
	})
	if err != nil {
		return err
	}
	if !r.OK() {
		return fmt.Errorf("the audit log is damaged: %s", r.Problems[0].String())
	}
	if a.output == formatTable {
		_, err = fmt.Fprintln(a.out, verdict)
	}
	return err
}

func (a *app) auditCheckpoints(in *input) (any, error) {
	held, err := in.client.AuditCheckpoints(in.ctx)
	if err != nil {
		return nil, err
	}
	defer a.noteSilent(held.Nodes)
	return nil, a.show(held, func(s *sheet) {
		s.row("NODE", "THROUGH", "SIGNED", "HELD BY", "HEAD")
		for _, k := range held.Checkpoints {
			s.row(k.Node, fmt.Sprint(k.Through), s.when(k.Time), k.HeldBy, brief(k.Head))
		}
	})
}

func (a *app) auditProve() *cobra.Command {
	var keys, check string
	cmd := &cobra.Command{
		Use:   "prove NODE SEQUENCE",
		Short: "Prove that a node's log contains a record, or verify such a proof",
		Example: `  deputy audit prove n1 4711 -o json > proof.json
  deputy audit prove --check proof.json --keys witnesses.json`,
		Args: func(_ *cobra.Command, args []string) error {
			if check != "" && len(args) == 0 {
				return nil
			}
			if check != "" || len(args) != 2 {
				return usagef("pass either a node and a sequence number, or --check FILE")
			}
			if _, err := strconv.ParseUint(args[1], 10, 64); err != nil {
				return usagef("%q is not a sequence number", args[1])
			}
			return nil
		},
		RunE: a.local(func(ctx context.Context, args []string) error {
			var text []byte
			var err error
			if check != "" {
				text, err = a.readFile(check, audit.MaxLine*4)
			} else {
				text, err = a.getProof(ctx, args)
			}
			if err != nil {
				return err
			}
			var proof audit.Proof
			if err := json.Unmarshal(text, &proof); err != nil {
				return fmt.Errorf("reading the proof: %w", err)
			}
			w, err := a.witnesses(ctx, keys)
			if err != nil {
				return fmt.Errorf("getting the keys of the nodes: %w", err)
			}
			key, known := w.keys[proof.Checkpoint.Node]
			if !known {
				return fmt.Errorf("the key of node %q is unknown", proof.Checkpoint.Node)
			}
			if err := audit.VerifyProof(&proof, nil, key); err != nil {
				return fmt.Errorf("the proof is invalid: %w", err)
			}
			return a.show(&proof, func(s *sheet) {
				s.field("Proven", fmt.Sprintf("record %d of node %s, signed by its key at %s", proof.Sequence, proof.Checkpoint.Node, proof.Checkpoint.Time))
				s.field("Path", fmt.Sprintf("%d hashes to the root over records %d to %d", len(proof.Path), proof.Checkpoint.First, proof.Checkpoint.Through))
				s.field("Record", proof.Record)
			})
		}),
	}
	cmd.Flags().StringVar(&keys, "keys", "", "file with keys, from 'deputy audit checkpoints -o json' (default: ask the cluster)")
	cmd.Flags().StringVar(&check, "check", "", "verify the proof in this file instead of requesting one")
	return cmd
}

func (a *app) getProof(ctx context.Context, args []string) (text []byte, err error) {
	sequence, _ := strconv.ParseUint(args[1], 10, 64) // Args has checked it
	err = a.call(ctx, func(ctx context.Context, c *client.Client) error {
		proof, err := c.AuditProof(ctx, args[0], sequence)
		if err == nil {
			text, err = json.Marshal(proof)
		}
		return err
	})
	return text, err
}

func (a *app) auditSinks(in *input) (any, error) {
	all, err := in.client.AuditSinks(in.ctx)
	if err != nil {
		return nil, err
	}
	defer a.noteSilent(all.Nodes)
	return nil, a.show(all, func(s *sheet) {
		s.row("NODE", "SINK", "CONFIRMED", "BEHIND", "LAG", "LOST", "FAILURES", "STATE")
		for _, k := range all.Sinks {
			s.row(k.Node, k.Name, fmt.Sprint(k.Confirmed), fmt.Sprint(k.Behind), secondsText(int64(k.LagSeconds)),
				fmt.Sprint(k.Lost), fmt.Sprint(k.Failures), cmp.Or(brief(k.Error), "delivering"))
		}
	})
}
