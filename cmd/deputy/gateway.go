package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/gateway"
)

func (a *app) gatewayCommand() *cobra.Command {
	var path string
	var check bool
	cmd := group(&cobra.Command{
		Use:   "gateway --config FILE [--check]",
		Short: "Protect MCP servers and HTTP APIs, and end their calls at a stop",
		Long: `Run a proxy in front of tools that know nothing of Deputy. It checks each call's token, scope and policies,
records the call, and adds the tool's secret. A stop ends calls in progress.

On SIGINT or SIGTERM, it refuses new calls and lets open calls finish. SIGHUP reloads the certificates.
docs/gateway.md describes the configuration.`,
		Example: `  deputy gateway --config gateway.yaml --check
  deputy gateway --config gateway.yaml`,
	}, a.gatewayExec(), a.gatewayList(), a.gatewayForget())
	help := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) > 0 || path == "" && !check:
			return help(cmd, args)
		case path == "":
			return usagef("--check requires --config FILE")
		}
		a.started = true
		config, err := gateway.LoadConfig(path)
		if err != nil {
			return err
		}
		if check {
			return a.checkGateway(path, &config)
		}
		return a.serveGateway(cmd.Context(), &config)
	}
	cmd.Flags().StringVar(&path, "config", "", "configuration file (YAML)")
	cmd.Flags().BoolVar(&check, "check", false, "check the configuration and its files, and exit")
	mustComplete(cmd.MarkFlagFilename("config", "yaml", "yml"))
	return cmd
}

func (a *app) checkGateway(path string, config *gateway.Config) error {
	if err := gateway.Check(config); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	fmt.Fprintf(a.out, "The configuration of gateway %s is valid.\n", config.Name)
	for _, route := range config.Routes {
		fmt.Fprintf(a.out, "  %s: %s, application %s, %s\n", route.Path, route.Kind, route.Application, cmp.Or(route.Mode, gateway.ModeEnforce))
	}
	return nil
}

func (a *app) serveGateway(ctx context.Context, config *gateway.Config) error {
	hangups, ignore := catchHangups()
	defer ignore()
	g, err := gateway.New(gateway.Options{Config: *config, Logger: config.Log.Logger(a.err).With("gateway", config.Name)})
	if err != nil {
		return err
	}
	go reloadOn(hangups, g.Reload)
	defer keepHeadroom(ctx)()
	return g.Run(ctx)
}
