package main

import (
	"strconv"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
)

func (a *app) gatewayProcesses() resource {
	return resource{app: a, path: "gateway", noun: "gateway process", idName: "INSTANCE", sample: "K7QW2M4XH5ZB3TJD6RNC4VYPLA"}
}

func (a *app) gatewayList() *cobra.Command {
	return a.gatewayProcesses().list("List gateway processes with their latest check-ins", "\n--all", func(in *input) (any, error) {
		return list(in, in.client.Gateways, "INSTANCE NAME STATE CHECK-IN CALLS APPLICATIONS", func(s *sheet, g *wire.Gateway) {
			s.row(g.Instance, g.Name, g.State, s.when(g.CheckedInAt), strconv.FormatInt(g.OpenCalls, 10), commas(g.Applications))
		})
	})
}

func (a *app) gatewayForget() *cobra.Command {
	cmd := a.gatewayProcesses().item("forget", "Remove a dead gateway process from lists and receipts", "", func(in *input) (any, error) {
		change, err := in.client.ForgetGateway(in.ctx, in.id)
		return summary(change, "Forgotten", in.id), err
	})
	cmd.Long = cmd.Short + ". Stops still wait for its last lease. A running process registers again; to lock it out, delete its API token."
	return cmd
}
