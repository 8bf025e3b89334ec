package main

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
)

func (a *app) clusterFinishUpgrade(r resource) *cobra.Command {
	cmd := r.command("finish-upgrade", "Enable the features of a new version once every node runs it", "", func(in *input) (any, error) {
		change, err := in.client.FinishUpgrade(in.ctx)
		if err != nil {
			return nil, err
		}
		for _, warning := range *cmp.Or(change.Warnings, new([]string)) {
			a.note("warning: %s", warning)
		}
		return summary(change, "Upgrade", "finished; no node can return to the previous version"), nil
	})
	cmd.Long = `After an upgrade, the cluster still writes the previous format, so that you can downgrade any node. This command
switches to the new format and enables the new features. Afterwards you cannot downgrade. The command changes nothing
if a node is unreachable or cannot read the new format; 'deputy cluster status' shows such nodes.`
	return cmd
}

// formatText reports which format the cluster writes, and what keeps it from the next.
func formatText(nodes []wire.NodeStatus) string {
	var format, newest int64
	for i := range nodes {
		format, newest = max(format, nodes[i].Format), max(newest, nodes[i].NewestFormat)
	}
	switch {
	case format == 0:
		return "1"
	case format == newest:
		return fmt.Sprint(format)
	}
	var behind []string
	for i := range nodes {
		if n := &nodes[i]; n.NewestFormat < newest {
			behind = append(behind, n.ID)
		}
	}
	if behind != nil {
		return fmt.Sprintf("%d; %d once %s can read it", format, newest, strings.Join(behind, ", "))
	}
	return fmt.Sprintf("%d; every node can read %d: run deputy cluster finish-upgrade", format, newest)
}

// versionText is the version of a node's binary. The first release does not report it.
func versionText(n *wire.NodeStatus) string {
	if n.Error != "" {
		return ""
	}
	return cmp.Or(n.Version, "older")
}
