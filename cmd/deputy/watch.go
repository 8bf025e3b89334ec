package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
)

// watchPatience is how long a watch may run: in practice, until it is interrupted.
const watchPatience = 10 * 365 * 24 * time.Hour

func (a *app) revocationWatch(r resource) *cobra.Command {
	var o client.WatchOptions
	cmd := r.command("watch", "Print revocations as they happen, until interrupted", "\n-o json | jq -r '.entries[]?.handle'", func(in *input) (any, error) {
		err := in.client.Watch(in.ctx, o, a.showEvent)
		if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) && in.ctx.Err() != nil {
			return nil, nil // an interrupt is the normal end
		}
		return nil, err
	})
	cmd.Long = `Follow the revocation set and print each handle when it is denied and when it is committed. If the node fails,
the command resumes at another node.

The output starts with the whole set: a table shows its size, and JSON shows all entries, one object per line.
With --from, the output starts after that log index, if the node still has the later events.`
	a.waits(cmd, watchPatience)
	cmd.Flags().Uint64Var(&o.From, "from", 0, "start after this log index")
	return cmd
}

// showEvent prints one event. What only keeps the connection alive is left out.
func (a *app) showEvent(e *client.RevocationEvent) error {
	if e.Type == client.EventHeartbeat {
		return nil
	}
	switch a.output {
	case formatJSON:
		lines := json.NewEncoder(a.out)
		lines.SetEscapeHTML(false)
		return lines.Encode(e)
	case formatYAML:
		if _, err := fmt.Fprintln(a.out, "---"); err != nil {
			return err
		}
		return writeYAML(a.out, e)
	}
	var text string
	switch e.Type {
	case wire.EventOpen:
		text = "following " + e.Node
		if e.Resumed {
			text += ", resumed"
		}
	case wire.EventSnapshot:
		return nil
	case wire.EventSynced:
		text = fmt.Sprintf("%d handles are revoked so far", e.Count)
	case wire.EventPurge:
		text = "removed the entries that expired by " + e.Before.String()
	case wire.EventEnd:
		text = e.Detail
	default:
		var handles []string
		for i := range e.Entries {
			handles = append(handles, string(e.Entries[i].Handle))
		}
		text = strings.Join(handles, " ")
	}
	index := ""
	if e.Index > 0 {
		index = strconv.FormatUint(e.Index, 10)
	}
	_, err := fmt.Fprintf(a.out, "%s  %-7s  %7s  %s\n", a.now().UTC().Format("15:04:05.000"), printable(e.Type), index, printable(text))
	return err
}
