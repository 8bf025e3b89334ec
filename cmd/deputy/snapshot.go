package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/server"
)

// snapshotTimeout is what a backup or a restore of millions of delegations may take.
const snapshotTimeout = 30 * time.Minute

func (a *app) clusterSnapshot() *cobra.Command {
	r := resource{app: a, path: "cluster snapshot", noun: "backup", idName: "FILE", sample: "deputy-2026-04-12.backup"}
	return group(&cobra.Command{Use: "snapshot", Short: "Save, inspect and restore backups"},
		a.snapshotSave(r), a.snapshotInspect(), a.snapshotRestore(r))
}

// takesLong lets a command go on for as long as a large state needs.
func (a *app) takesLong(cmd *cobra.Command) *cobra.Command {
	a.waits(cmd, snapshotTimeout)
	return cmd
}

func (a *app) snapshotSave(r resource) *cobra.Command {
	var overwrite bool
	cmd := r.item("save", "Write a backup of the whole state to a file", "", func(in *input) (any, error) {
		return nil, a.saveSnapshot(in.ctx, in.client, in.id, overwrite)
	})
	cmd.Long = `Write a backup of agents, principals, applications, delegations, revocations, policies and API tokens. It contains
no signing keys and no plaintext secrets. It does contain hashes of secrets, so protect it. The command verifies the
whole backup before it creates FILE.`
	cmd.Flags().BoolVar(&overwrite, "overwrite", false, "replace the file if it exists")
	return a.takesLong(cmd)
}

func (a *app) saveSnapshot(ctx context.Context, c *client.Client, path string, overwrite bool) error {
	if _, err := os.Stat(path); err == nil && !overwrite {
		return usagef("%s already exists; choose another file, or add --overwrite", path)
	}
	folder := filepath.Dir(path)
	draft, err := os.CreateTemp(folder, ".deputy-backup-*") // mode 0600
	if err != nil {
		return err
	}
	defer os.Remove(draft.Name()) //nolint:errcheck // gone already once it has its name
	defer draft.Close()           //nolint:errcheck // closed below, where it counts
	if _, err := c.SaveSnapshot(ctx, draft); err != nil {
		return err
	}
	if _, err := draft.Seek(0, io.SeekStart); err != nil {
		return err
	}
	info, err := server.InspectBackup(bufio.NewReader(draft))
	if err != nil {
		return fmt.Errorf("verifying the backup: %w", err)
	}
	if err := errors.Join(draft.Sync(), draft.Close()); err != nil {
		return err
	}
	if err := os.Rename(draft.Name(), path); err != nil {
		return err
	}
	dir, err := os.Open(folder)
	if err != nil {
		return err
	}
	if err := errors.Join(dir.Sync(), dir.Close()); err != nil { // the name is durable only once the folder is
		return err
	}
	return a.showBackup(path, &info)
}

func (a *app) snapshotInspect() *cobra.Command {
	return &cobra.Command{
		Use:     "inspect FILE",
		Short:   "Verify a backup and show its contents, without a cluster",
		Example: "  deputy cluster snapshot inspect deputy-2026-04-12.backup",
		Args:    exactly("the file's name"),
		RunE: a.local(func(_ context.Context, args []string) error {
			info, err := inspect(args[0])
			if err != nil {
				return err
			}
			return a.showBackup(args[0], info)
		}),
	}
}

// inspect reads a backup from end to end.
func inspect(path string) (*server.BackupInfo, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := server.InspectBackup(bufio.NewReader(file))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return &info, nil
}

func (a *app) showBackup(path string, info *server.BackupInfo) error {
	return a.show(info, func(s *sheet) {
		s.field("File", path)
		s.field("Cluster", info.ClusterID)
		s.field("Issuer", info.Issuer)
		s.field("Taken", fmt.Sprintf("%s, at index %d", exactTime(info.Time), info.Index))
		s.field("Bytes", fmt.Sprint(info.Bytes))
		s.field("SHA-256", info.SHA256)
		s.field("Agents", count(info.Agents))
		s.field("Principals", count(info.Principals))
		s.field("Applications", count(info.Applications))
		s.field("Delegations", count(info.Delegations))
		s.field("Revocations", count(info.Revocations))
		s.field("API tokens", count(info.APITokens))
		s.field("Policies", count(info.Policies))
	})
}

func (a *app) snapshotRestore(r resource) *cobra.Command {
	cmd := r.item("restore", "Restore a backup into an empty cluster; minting stays closed until you open it", "", func(in *input) (any, error) {
		info, err := inspect(in.id)
		if err != nil {
			return nil, err
		}
		restored, err := in.client.RestoreSnapshot(in.ctx, func() (io.ReadCloser, error) { return os.Open(in.id) }, info.Bytes)
		return view{value: restored, draw: func(s *sheet) {
			s.field("Restored", in.id)
			s.field("Taken", exactTime(restored.TakenAt))
			s.field("Agents", count(int(restored.Agents)))
			s.field("Principals", count(int(restored.Principals)))
			s.field("Applications", count(int(restored.Applications)))
			s.field("Delegations", count(int(restored.Delegations)))
			s.field("Revocations", count(int(restored.Revocations)))
			s.field("API tokens", count(int(restored.APITokens)))
			s.field("Policies", count(int(restored.Policies)))
			s.field("Minting", "closed: "+restored.MintingClosed)
			s.field("Next", "replay later revocations: deputy cluster restore --replay FILE; then: deputy cluster open --yes")
		}}, err
	})
	cmd.Long = `Restore a backup into a cluster that has no agents, principals, applications or delegations.

All earlier tokens are invalid, because a backup contains no signing keys. Minting stays closed, because the backup
lacks later revocations. Replay them from the old cluster or from your exports, and then open the cluster:

  deputy revocation export > later.jsonl        # with DEPUTY_ADDR and DEPUTY_TOKEN of the old cluster
  deputy cluster restore --replay later.jsonl   # with those of the new one
  deputy cluster open --yes`
	return a.takesLong(cmd)
}

// exactTime is a time as --since takes it.
func exactTime(t identity.Instant) string { return t.Time().UTC().Format(time.RFC3339) }

// maxReplayLine bounds one line of an export.
const maxReplayLine = 64 << 10

func (a *app) clusterRestore(r resource) *cobra.Command {
	var file string
	cmd := r.command("restore --replay FILE", "Replay the revocations that a restored backup lacks", "--replay later.jsonl", func(in *input) (any, error) {
		if file == "" {
			return nil, usagef("--replay FILE is required; to restore a backup, run: deputy cluster snapshot restore FILE")
		}
		handles, err := a.readReplay(file)
		if err != nil {
			return nil, err
		}
		return nil, a.replay(in.ctx, in.client, handles)
	})
	cmd.Long = `Run this after 'deputy cluster snapshot restore'. It revokes the handles in the file and suspends the agents and
principals that they name, even those that were activated again later. Each line is a JSON object with a "handle" or
a list of "handles"; other fields are ignored. It is safe to replay a file twice.`
	cmd.Example += "\n" + `  echo '{"handle": "agt_inbox-assistant#4"}' | deputy cluster restore --replay -`
	cmd.Flags().StringVar(&file, "replay", "", "file from 'deputy revocation export' (- for standard input)")
	mustComplete(cmd.MarkFlagFilename("replay"))
	return a.takesLong(cmd)
}

// readReplay reads the whole file before anything is sent: half a replay would look like a whole one.
func (a *app) readReplay(path string) (handles []identity.Handle, err error) {
	source, err := a.open(path)
	if err != nil {
		return nil, err
	}
	defer source.Close()
	lines := bufio.NewScanner(source)
	lines.Buffer(make([]byte, 0, 4<<10), maxReplayLine)
	for n := 1; lines.Scan(); n++ {
		if len(bytes.TrimSpace(lines.Bytes())) == 0 {
			continue
		}
		var record struct {
			Handle  string   `json:"handle"`
			Handles []string `json:"handles"`
		}
		if err := json.Unmarshal(lines.Bytes(), &record); err != nil {
			return nil, fmt.Errorf("%s, line %d is not JSON: %w", path, n, err)
		}
		if record.Handle != "" {
			record.Handles = append(record.Handles, record.Handle)
		}
		if len(record.Handles) == 0 {
			return nil, fmt.Errorf("%s, line %d names no handle", path, n)
		}
		for _, text := range record.Handles {
			handle, err := identity.ParseHandle(text)
			if err != nil {
				return nil, fmt.Errorf("%s, line %d: %w", path, n, err)
			}
			handles = append(handles, handle)
		}
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("reading %s after %d handles: %w", path, len(handles), err)
	}
	// An export that failed leaves such a file, and who then opens lets loose what was stopped.
	if len(handles) == 0 {
		return nil, fmt.Errorf("%s contains no handles; skip the replay only if nothing was revoked since the backup", path)
	}
	return handles, nil
}

func (a *app) replay(ctx context.Context, c *client.Client, handles []identity.Handle) error {
	done := 0
	for done < len(handles) {
		batch := handles[done:min(len(handles), done+wire.MaxHandles)]
		request := wire.RevocationRequest{Handles: batch, Replay: true, Reason: "replayed after a restore"}
		if _, err := c.Revoke(ctx, &request); err != nil {
			return fmt.Errorf("after %d of %d handles; replaying the file again is safe: %w", done, len(handles), err)
		}
		done += len(batch)
	}
	return a.show(map[string]int{"replayed": done}, func(s *sheet) {
		s.field("Replayed", count(done))
		s.field("Next", "deputy cluster open --yes")
	})
}

func clusterOpen(r resource) *cobra.Command {
	var yes bool
	cmd := r.command("open --yes", "Resume minting after a restore or a quorum recovery", "--yes", func(in *input) (any, error) {
		if !yes {
			return nil, usagef("replay or review the lost revocations, then add --yes; objects that you do not revoke again become usable")
		}
		change, err := in.client.OpenMinting(in.ctx)
		return summary(change, "Minting", "open"), err
	})
	cmd.Long = `Minting is closed after a restore or a quorum recovery, because revoked agents, delegations and credentials may be
valid again. Replay the lost revocations (deputy cluster restore --replay FILE) or review the state. Then run this command.`
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm that you have replayed or reviewed the lost revocations")
	return cmd
}
