package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/gateway"
	"github.com/deputy-id/deputy/gateway/mcp"
	"github.com/deputy-id/deputy/gateway/stdio"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/textfile"
)

const (
	envSessionToken = "DEPUTY_SESSION_TOKEN"
	maxMessageMiB   = 1024
)

// serverExit is the exit code of an MCP server, which becomes the command's own.
type serverExit int

func (e serverExit) Error() string { return fmt.Sprintf("the MCP server exited with code %d", int(e)) }

// execFlags are the flags of "gateway exec".
type execFlags struct {
	stdio.Options
	tools, prompts, resources, secrets, scopes []string
	tokenFile, sessionFile, delegation         string
	agent                                      holder
	messageMiB                                 int
}

func (a *app) gatewayExec() *cobra.Command {
	var f execFlags
	cmd := &cobra.Command{
		Use:   "exec --application NAME --tool PATTERN=SCOPE -- COMMAND [ARGUMENT...]",
		Short: "Protect an MCP server that uses standard input and output",
		Long: `Run an MCP server behind a gateway. In an MCP client's configuration, put this command before the server's.

The gateway needs an API token with the role gateway, in ` + envToken + ` or --token-file. The agent needs a session token in
` + envSessionToken + ` or --session-token-file, or its own credentials. With credentials, the command renews the token
until the session is stopped.

The server receives no DEPUTY_* variables. Its standard error and its exit code are passed on.`,
		Example: `  deputy gateway exec --application files --tool 'read_*=files.read' --session-token-file session -- mcp-server-filesystem /srv
  deputy gateway exec --application github --tool '*=github.read' --client-id triage-agent --client-secret-file secret --secret-env GITHUB_TOKEN=github.token -- github-mcp-server stdio`,
		Args: cobra.ArbitraryArgs,
		RunE: a.local(func(ctx context.Context, args []string) error { return f.run(ctx, a, args) }),
	}
	flags := cmd.Flags()
	flags.SetInterspersed(false) // later flags are the server's
	flags.StringVar(&f.Application, "application", "", "application that the server belongs to")
	flags.StringArrayVar(&f.tools, "tool", nil, "NAME=SCOPE: the scope that a tool requires; * matches any text (repeatable)")
	flags.StringArrayVar(&f.prompts, "prompt", nil, "NAME=SCOPE: the same for a prompt (repeatable)")
	flags.StringArrayVar(&f.resources, "resource", nil, "URI=SCOPE: the same for a resource (repeatable)")
	flags.BoolVar(&f.ReportOnly, "report-only", false, "record what scopes and policies would refuse, and refuse only stopped sessions")
	flags.StringArrayVar(&f.secrets, "secret-env", nil, "VARIABLE=FILE: put a secret into the server's environment (repeatable)")
	flags.StringVar(&f.tokenFile, "token-file", "", "file with the gateway's API token (default $"+envToken+")")
	flags.StringVar(&f.sessionFile, "session-token-file", "", "file with the agent's token, read for each message (default $"+envSessionToken+")")
	f.agent.flags(cmd, "agent")
	flags.StringVar(&f.delegation, "delegation", "", "with credentials: act for the user of this delegation")
	flags.Var((*names)(&f.scopes), "scope", "with credentials: "+scopeUsage)
	flags.StringVar(&f.SpoolDir, "spool", "", "folder for records before their upload (default: under $XDG_STATE_HOME or ~/.local/state)")
	flags.StringVar(&f.Name, "name", "", "the gateway's name in receipts (default: the host name)")
	flags.IntVar(&f.messageMiB, "max-message-mib", mcp.DefaultMaxMessage>>20, "size limit of a message in either direction")
	return cmd
}

func (f *execFlags) run(ctx context.Context, a *app, command []string) error {
	f.Name = cmp.Or(f.Name, gateway.DefaultName())
	if err := cmp.Or(f.check(command), f.readRules()); err != nil {
		return err
	}
	if err := cmp.Or(f.chooseTokens(a), f.prepareServer(command), f.connect(a)); err != nil {
		return err
	}
	f.In, f.Out, f.Server.Stderr, f.StartTimeout, f.MaxMessage = a.in, a.out, a.err, a.timeout, f.messageMiB<<20
	f.Logger = slog.New(slog.NewTextHandler(a.err, &slog.HandlerOptions{Level: slog.LevelWarn})).With("program", "deputy")
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGHUP)
	defer stop()
	pipes := make(chan os.Signal, 1)
	signal.Notify(pipes, syscall.SIGPIPE) // if the client dies, the server must still be ended
	defer signal.Stop(pipes)
	code, err := stdio.Run(ctx, f.Options)
	if err == nil && code != 0 {
		return serverExit(code)
	}
	return err
}

func (f *execFlags) check(command []string) error {
	switch application, name := identity.ValidName(f.Application), identity.ValidName(f.Name); {
	case len(command) == 0:
		return usagef("the MCP server's command is missing; add it after --")
	case application != nil:
		return usagef("--application %v", application)
	case name != nil:
		return usagef("--name %v", name)
	case f.messageMiB < 1 || f.messageMiB > maxMessageMiB:
		return usagef("--max-message-mib must be between 1 and %d", maxMessageMiB)
	case slices.Contains([]string{f.tokenFile, f.sessionFile, f.agent.file, f.agent.key}, "-"):
		return usagef("standard input carries the MCP messages; name a file instead of -")
	case len(f.tools)+len(f.prompts)+len(f.resources) == 0 && !f.ReportOnly:
		return usagef("without rules, every call would be refused; add --tool NAME=SCOPE, or start with --report-only")
	}
	return nil
}

func (f *execFlags) readRules() error {
	f.Rules = mcp.Rules{Tools: map[string]string{}, Prompts: map[string]string{}, Resources: map[string]string{}}
	err := cmp.Or(addRules(f.Rules.Tools, "tool", f.tools), addRules(f.Rules.Prompts, "prompt", f.prompts), addRules(f.Rules.Resources, "resource", f.resources))
	if err = cmp.Or(err, f.Rules.Validate()); err != nil {
		return usagef("%v", err)
	}
	return nil
}

func addRules(rules map[string]string, flag string, given []string) error {
	for _, rule := range given {
		at := strings.LastIndexByte(rule, '=') // a URI may contain more
		if at < 0 {
			return fmt.Errorf("--%s %q has no scope; write PATTERN=SCOPE", flag, rule)
		}
		if _, repeated := rules[rule[:at]]; repeated {
			return fmt.Errorf("--%s names %q twice; keep one", flag, rule[:at])
		}
		rules[rule[:at]] = rule[at+1:]
	}
	return nil
}

// chooseTokens prefers flags to the environment, and there a token to credentials.
func (f *execFlags) chooseTokens(a *app) error {
	token := strings.TrimSpace(os.Getenv(envSessionToken))
	switch mints := f.agent != (holder{}) || f.delegation != "" || len(f.scopes) > 0; {
	case mints && f.sessionFile != "":
		return usagef("--session-token-file excludes the agent's credentials, --delegation and --scope; remove one or the other")
	case f.sessionFile != "":
		f.Tokens.Read = func() (string, error) { return textfile.Secret(f.sessionFile) }
	case !mints && token != "":
		f.Tokens.Read = func() (string, error) { return token, nil }
	case !mints && os.Getenv(envClientID) == "":
		return usagef("the agent has no identity; set %s, or use --session-token-file, or --client-id with --client-secret-file", envSessionToken)
	default:
		f.Tokens.Mint = func(ctx context.Context) (string, error) { return f.mint(ctx, a) }
		_, err := f.agent.credentials(a)
		return err
	}
	return nil
}

// mint reads the credentials again, so that a rotation needs no restart.
func (f *execFlags) mint(ctx context.Context, a *app) (string, error) {
	agent, err := f.agent.credentials(a)
	if err != nil {
		return "", err
	}
	var token *wire.Token
	o := client.TokenOptions{Scopes: f.scopes, Audience: []string{f.Application}}
	if f.delegation == "" {
		token, err = f.Client.MintToken(ctx, agent, o)
	} else {
		token, err = f.Client.ExchangeToken(ctx, agent, client.Exchange{Subject: f.delegation, SubjectType: client.TypeDelegation, TokenOptions: o})
	}
	if err != nil {
		return "", err
	}
	return token.AccessToken, nil
}

func (f *execFlags) prepareServer(command []string) error {
	own := func(variable string) bool { return strings.HasPrefix(variable, "DEPUTY_") }
	f.Server = exec.Command(command[0], command[1:]...)
	f.Server.Env, f.Server.SysProcAttr = slices.DeleteFunc(os.Environ(), own), childAttributes()
	for _, given := range f.secrets {
		variable, path, _ := strings.Cut(given, "=")
		if variable == "" || path == "" || own(variable) {
			return usagef("--secret-env takes VARIABLE=FILE, and the variable must not start with DEPUTY_")
		}
		secret, err := textfile.Secret(path)
		if os.IsNotExist(err) { // the path may be the secret itself
			return usagef("--secret-env %s: the file does not exist; give the absolute path of a file with the secret", variable)
		} else if err != nil {
			return fmt.Errorf("--secret-env %s: %w", variable, err)
		}
		f.Server.Env = append(f.Server.Env, variable+"="+secret)
	}
	if f.Server.Err != nil {
		return fmt.Errorf("%w; use an absolute path, because MCP clients often set a short PATH", f.Server.Err)
	}
	return nil
}

func (f *execFlags) connect(a *app) error {
	o, err := a.clientOptions()
	if err == nil && f.tokenFile != "" {
		o.Token, err = textfile.Secret(f.tokenFile)
		a.anonymous, a.activeProfile = false, nil
	}
	if err != nil {
		return err
	}
	if o.Token == "" {
		return usagef("the gateway needs an API token with the role gateway; set %s or use --token-file", envToken)
	}
	if f.Client, err = newClient(o); err == nil && f.SpoolDir == "" {
		f.SpoolDir, err = defaultSpool(f.Application, f.Client.Addresses())
	}
	return err
}

// defaultSpool differs by application and cluster, because the next process must be allowed to upload what it finds.
func defaultSpool(application string, addresses []string) (string, error) {
	state := os.Getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(state) {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", usagef("%v; choose a folder for records with --spool", err)
		}
		state = filepath.Join(home, ".local", "state")
	}
	cluster := sha256.Sum256([]byte(strings.Join(slices.Sorted(slices.Values(addresses)), ",")))
	return filepath.Join(state, "deputy", "spool", fmt.Sprintf("%s-%x", application, cluster[:4])), nil
}
