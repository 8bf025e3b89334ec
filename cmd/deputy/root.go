package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

// Exit codes, which scripts rely on.
const (
	exitDone        = 0
	exitFailed      = 1 // refused, or failed
	exitUsage       = 2
	exitUnreachable = 3
)

// Environment of the command line. A token has no flag: a command line is visible to every user
// of the machine.
const (
	envAddress      = "DEPUTY_ADDR"
	envToken        = "DEPUTY_TOKEN"
	envProfile      = "DEPUTY_PROFILE"
	envClientID     = "DEPUTY_CLIENT_ID"
	envClientSecret = "DEPUTY_CLIENT_SECRET"
)

const defaultAddress = "http://127.0.0.1:8401"

// app is one invocation of the program.
type app struct {
	in  io.Reader
	out io.Writer
	err io.Writer
	now func() time.Time

	args    []string
	output  string
	address string
	profile string
	timeout time.Duration
	// patience is what a command allows for beyond timeout, as it knows that its answer takes long.
	patience time.Duration
	// unanswered is what to do about a command whose answer does not come in time.
	unanswered string

	page      client.List
	allPages  bool
	stop      stopFlags // set if the running command revokes something
	connected *client.Client

	tokenSource   string   // where the credential comes from, in words
	activeProfile *profile // set if it comes from a profile

	anonymous bool // no API token is at hand
	started   bool // the command line was understood, so that what fails from here on is not its usage
}

// run is the whole program except for the process around it.
func run(args []string, in io.Reader, out, errOut io.Writer) int {
	a := &app{in: in, out: out, err: errOut, now: time.Now}
	// Notify also undoes the ignored SIGINT that a shell without job control gives to background processes.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return a.run(ctx, args)
}

// run executes a command line, prints its error and returns the exit code.
func (a *app) run(ctx context.Context, args []string) int {
	err := a.execute(ctx, args)
	if err != nil {
		a.printError(err)
	}
	return a.exitCode(err)
}

func (a *app) execute(ctx context.Context, args []string) error {
	a.args = args
	root := a.root()
	root.SetArgs(args)
	root.SetIn(a.in)
	root.SetOut(a.out)
	root.SetErr(a.err)
	return root.ExecuteContext(ctx)
}

func (a *app) root() *cobra.Command {
	root := group(&cobra.Command{
		Use:   "deputy",
		Short: "Identity, delegation and revocation for AI agents",
		Long: `Deputy gives each AI agent its own identity. Users delegate part of their authority to an agent
for a limited time, and can revoke it at any moment.

Commands call the nodes in ` + envAddress + ` with the API token in ` + envToken + `. Separate addresses with commas;
if one node fails, the command tries the next. Without these variables, commands use your running
'deputy server --dev', or else the profile that 'deputy login' has saved.

Exit codes: 0 done, 1 refused or failed, 2 usage, 3 no node could be reached.`,
		Example: `  deputy server --dev
  deputy agent create support-triage-agent --scope zendesk.tickets.read
  deputy agent list -o json
  deputy agent kill support-triage-agent --reason INC-42`,
		Version:       version(),
		SilenceErrors: true,
		SilenceUsage:  true,
	},
		a.serverCommand(), a.gatewayCommand(), a.demoCommand(),
		a.loginCommand(), a.logoutCommand(), a.whoamiCommand(), a.profileCommand(),
		a.agentCommand(), a.principalCommand(), a.applicationCommand(), a.oauthClientCommand(),
		a.delegationCommand(), a.sessionCommand(), a.tokenCommand(), a.revocationCommand(), a.fenceCommand(),
		a.issuerCommand(), a.consentCommand(), a.policyCommand(), a.auditCommand(), a.approvalCommand(),
		a.clusterCommand(), a.apiTokenCommand(), a.bulkCommand(), a.benchCommand(), a.versionCommand(),
	)
	root.PersistentPreRunE = checkGiven
	flags := root.PersistentFlags()
	flags.StringVarP(&a.output, "output", "o", formatTable, "output format: table, json or yaml")
	flags.StringVar(&a.address, "addr", "", "addresses of nodes, separated by commas (default $"+envAddress+", then the profile's, then "+defaultAddress+")")
	flags.StringVar(&a.profile, "profile", "", "saved cluster and credential to use (default $"+envProfile+", then the current profile)")
	mustComplete(root.RegisterFlagCompletionFunc("profile", completeProfiles))
	flags.DurationVar(&a.timeout, "timeout", 30*time.Second, "time limit of the command; waits such as --wait-timeout are added to it")
	completeWith(root, "output", formats()...)
	a.agents().completeFlags(root)
	a.applications().completeFlags(root)
	return root
}

// group makes a command that only holds others. Without it cobra would answer an unknown verb with help and
// success.
func group(c *cobra.Command, children ...*cobra.Command) *cobra.Command {
	c.AddCommand(children...)
	c.Args = cobra.ArbitraryArgs
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		message := fmt.Sprintf("%q has no command %q", cmd.CommandPath(), args[0])
		cmd.SuggestionsMinimumDistance = 2
		if near := cmd.SuggestionsFor(args[0]); len(near) > 0 {
			message += "; did you mean " + strings.Join(near, " or ") + "?"
		}
		return usagef("%s (%s --help lists them)", message, cmd.CommandPath())
	}
	return c
}

// before has a command run check once its command line is read, after the checks that it has already: cobra
// itself keeps one PreRunE, and ignores PreRun beside it.
func before(cmd *cobra.Command, check func() error) {
	earlier := cmd.PreRunE
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if earlier != nil {
			if err := earlier(cmd, args); err != nil {
				return err
			}
		}
		return check()
	}
}

// waits lets a command go on for d beyond --timeout.
func (a *app) waits(cmd *cobra.Command, d time.Duration) {
	before(cmd, func() error {
		a.patience = max(a.patience, d)
		return nil
	})
}

// runFunc is the type of cobra.Command.RunE.
type runFunc = func(*cobra.Command, []string) error

// local makes the RunE of a command that can work without a cluster.
func (a *app) local(run func(ctx context.Context, args []string) error) runFunc {
	return func(cmd *cobra.Command, args []string) error {
		if err := a.checkFormat(); err != nil {
			return err
		}
		a.started = true
		return run(cmd.Context(), args)
	}
}

// remote makes the RunE of a command that calls the cluster within --timeout and prints the result.
func (a *app) remote(act action) runFunc {
	return a.local(func(ctx context.Context, args []string) error {
		return a.call(ctx, func(ctx context.Context, c *client.Client) error {
			in := &input{ctx: ctx, client: c, args: args, page: a.page, all: a.allPages}
			if len(args) > 0 {
				in.id = args[0]
			}
			result, err := act(in)
			if err != nil {
				return err
			}
			return a.print(result)
		})
	})
}

// call runs requests under one timeout. A command that runs for long calls it once per request.
func (a *app) call(ctx context.Context, requests func(context.Context, *client.Client) error) error {
	c, err := a.client()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, a.timeout+a.patience)
	defer cancel()
	return late(ctx, requests(ctx, c), a.timeout+a.patience)
}

// client returns the client of this invocation.
func (a *app) client() (*client.Client, error) {
	if a.connected != nil {
		return a.connected, nil
	}
	o, err := a.clientOptions()
	if err != nil {
		return nil, &usageError{err.Error()}
	}
	a.connected, err = newClient(o)
	return a.connected, err
}

// newClient makes one of options that came from the command line.
func newClient(o client.Options) (*client.Client, error) {
	c, err := client.New(o)
	if err != nil {
		return nil, &usageError{err.Error()}
	}
	return c, nil
}

// usageError reports that the command line was wrong.
type usageError struct{ message string }

func (e *usageError) Error() string { return e.message }

func usagef(format string, args ...any) error { return &usageError{fmt.Sprintf(format, args...)} }

// lateError reports that a command timed out.
type lateError struct {
	error
	within time.Duration
}

func (e *lateError) Error() string {
	words := fmt.Sprintf("no answer within %s", e.within)
	if unreachable := (*client.UnreachableError)(nil); errors.As(e.error, &unreachable) {
		return replaceEnd(e.error, unreachable, words)
	}
	return replaceEnd(e.error, context.DeadlineExceeded, words)
}

func (e *lateError) Unwrap() error { return e.error }

// late distinguishes an answer that did not come while ctx lasted from a node that can't be reached, which may time out too.
func late(ctx context.Context, err error, within time.Duration) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) && errors.Is(err, context.DeadlineExceeded) {
		return &lateError{err, within}
	}
	return err
}

func (a *app) exitCode(err error) int {
	if code, ok := errors.AsType[serverExit](err); ok {
		return int(code)
	}
	switch {
	case err == nil:
		return exitDone
	case errors.As(err, new(*usageError)) || !a.started:
		return exitUsage
	case errors.As(err, new(*client.UnreachableError)), errors.As(err, new(*lateError)):
		return exitUnreachable
	}
	return exitFailed
}

// printError prints the error and a hint at the next step.
func (a *app) printError(err error) {
	var refused *client.Error
	var known *identity.Error
	message, hint := err.Error(), ""
	var fields []identity.FieldError
	switch {
	case errors.As(err, &refused):
		hint, fields = refused.Hint, refused.Fields
		if refused.Detail != "" {
			message = replaceEnd(err, refused, refused.Detail)
		}
		if refused.Status == http.StatusUnauthorized && refused.OAuth == "" {
			hint = cmp.Or(a.loginHint(), hint)
		}
	case errors.As(err, &known):
		hint, fields = known.Hint, known.Fields
		message = replaceEnd(err, known, known.Message)
	case errors.As(err, new(*lateError)):
		hint = cmp.Or(a.unanswered, "increase --timeout to wait longer")
	case errors.As(err, new(x509.UnknownAuthorityError)):
		hint = "save the cluster's certificate authority with `deputy login --ca-file FILE`"
	case errors.As(err, new(*client.UnreachableError)) && a.activeProfile != nil:
		hint = "the addresses come from " + a.tokenSource + "; `deputy profile list` shows the others"
	case errors.As(err, new(*client.UnreachableError)):
		hint = "check the address in " + envAddress + " or --addr, or start a node with `deputy server --dev`"
	case errors.Is(err, context.Canceled):
		message = "interrupted"
	}
	fmt.Fprintf(a.err, "error: %s\n", shareable(message))
	if died := (*childDiedError)(nil); errors.As(err, &died) {
		fmt.Fprintf(a.err, "the last lines of %s:\n", died.log)
		for line := range strings.Lines(died.tail) {
			fmt.Fprintf(a.err, "  %s\n", shareable(strings.TrimSpace(line)))
		}
	}
	for _, f := range fields {
		fmt.Fprintf(a.err, "  %s %s\n", shareable(f.Pointer), shareable(f.Detail))
	}
	if hint != "" {
		fmt.Fprintf(a.err, "hint: %s\n", shareable(hint))
	}
	if refused != nil && refused.Status >= 500 && refused.RequestID != "" {
		fmt.Fprintf(a.err, "request %s at %s\n", printable(refused.RequestID), refused.Address)
	}
}

// shareable is printable text of an error, which ends up in tickets and build logs: without secrets that were typed in the
// wrong place.
func shareable(text string) string {
	text, _ = identity.Redact(text)
	return printable(text)
}

// replaceEnd is err's text with inner's share of it, at its end, put in other words.
func replaceEnd(err, inner error, words string) string {
	before, found := strings.CutSuffix(err.Error(), inner.Error())
	if !found {
		return err.Error()
	}
	return before + words
}

// open opens a file, or standard input for "-".
func (a *app) open(path string) (io.ReadCloser, error) {
	if path == "-" {
		return io.NopCloser(a.in), nil
	}
	return os.Open(path)
}

// readFile reads a file, or standard input for "-", up to a limit in bytes.
func (a *app) readFile(path string, most int64) ([]byte, error) {
	source, err := a.open(path)
	if err != nil {
		return nil, err
	}
	defer source.Close()
	text, err := io.ReadAll(io.LimitReader(source, most+1))
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", path, err)
	}
	if int64(len(text)) > most {
		return nil, fmt.Errorf("%s is longer than %d bytes", path, most)
	}
	return text, nil
}

// readBody reads a request body, to be sent unchanged: the node validates it.
func (a *app) readBody(path string) (json.RawMessage, error) {
	text, err := a.readFile(path, wire.MaxBodyBytes)
	if err != nil {
		return nil, err
	}
	if len(bytes.TrimSpace(text)) == 0 {
		return nil, fmt.Errorf("%s is empty; it must contain the JSON request body", path)
	}
	return text, nil
}

func mustComplete(err error) {
	if err != nil {
		panic("BUG: unknown flag: " + err.Error())
	}
}
