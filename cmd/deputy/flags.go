package main

import (
	"cmp"
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

// names is a flag for a list of names without commas or spaces: --scope a,b equals --scope a --scope b.
type names []string

func (n *names) Type() string   { return "stringArray" }
func (n *names) String() string { return strings.Join(*n, ",") }

func (n *names) Set(text string) error {
	if *n == nil {
		*n = names{} // an empty flag differs from an absent one
	}
	*n = append(*n, splitList(text)...)
	return nil
}

func splitList(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' })
}

// scopesValue is like names, and also validates the scopes, so that an error names the flag.
type scopesValue identity.Scopes

func (s *scopesValue) Type() string   { return "stringArray" }
func (s *scopesValue) String() string { return string(*s) }

func (s *scopesValue) Set(text string) error {
	all, err := identity.NewScopes(append(identity.Scopes(*s).List(), splitList(text)...))
	*s = scopesValue(all)
	return err
}

// durationValue is a duration flag for an API field that counts whole units.
type durationValue struct {
	count *int64
	unit  time.Duration
}

func inSeconds(count *int64) durationValue { return durationValue{count, time.Second} }

func (d durationValue) Type() string { return "duration" }

func (d durationValue) String() string {
	if *d.count == 0 {
		return "0" // the help omits this default
	}
	return (time.Duration(*d.count) * d.unit).String()
}

// Set rounds up, because the API reads 0 as an absent duration.
func (d durationValue) Set(text string) error {
	value, err := time.ParseDuration(text)
	if value < 0 {
		return errors.New("a duration must not be negative")
	}
	*d.count = int64(value/d.unit + min(value%d.unit, 1))
	return err
}

// completeWith makes the shell offer fixed values for a flag.
func completeWith(cmd *cobra.Command, flag string, choices ...string) {
	mustComplete(cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(choices, cobra.ShellCompDirectiveNoFileComp)))
}

// exactly requires exactly the named arguments.
func exactly(names ...string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) < len(names) {
			return usagef("%s is missing", names[len(args)])
		}
		if len(args) > len(names) {
			return usagef("unexpected argument %q", args[len(names)])
		}
		return nil
	}
}

// paged adds the flags that select pages of a list.
func (a *app) paged(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().IntVar(&a.page.Limit, "limit", 0, "items per page (default 100, at most 1000)")
	cmd.Flags().StringVar(&a.page.After, "after", "", "continue after this item")
	cmd.Flags().BoolVar(&a.allPages, "all", false, "read all pages")
	return cmd
}

// conditional adds --if-revision to a command that changes or deletes one object.
func conditional(cmd *cobra.Command) *cobra.Command {
	revision := cmd.Flags().Uint64("if-revision", 0, "fail unless the object is still at this revision, which 'get -o json' shows")
	before(cmd, func() error {
		if cmd.Flags().Changed("if-revision") {
			cmd.SetContext(client.With(cmd.Context(), client.IfRevision(*revision)))
		}
		return nil
	})
	return cmd
}

// optionFlag adds a switch that applies an option to the command's requests.
func optionFlag(cmd *cobra.Command, option client.Option, name, usage string) *bool {
	set := cmd.Flags().Bool(name, false, usage)
	before(cmd, func() error {
		if *set {
			cmd.SetContext(client.With(cmd.Context(), option))
		}
		return nil
	})
	return set
}

// aliased adds other names to a command.
func aliased(cmd *cobra.Command, aliases ...string) *cobra.Command {
	cmd.Aliases = aliases
	return cmd
}

// nonEmpty returns the texts that are not empty.
func nonEmpty(texts ...string) []string {
	return slices.DeleteFunc(texts, func(text string) bool { return text == "" })
}

const expiresInUsage = "expire after this duration (default: never)"

// expiry converts --expires-in to an instant. An absent flag yields 0, which means never; checkGiven refuses an explicit 0.
func (a *app) expiry(seconds int64) identity.Instant {
	if seconds == 0 {
		return 0
	}
	return identity.InstantOf(a.now().Add(time.Duration(seconds) * time.Second))
}

// holder contains the flags that select the credential of an agent or application.
type holder struct {
	id   string
	file string
	key  string
}

func (h *holder) flags(cmd *cobra.Command, whose string) {
	cmd.Flags().StringVar(&h.id, "client-id", "", "id of the "+whose+" (default $"+envClientID+")")
	cmd.Flags().StringVar(&h.file, "client-secret-file", "", "file with the client secret, - for standard input (default $"+envClientSecret+")")
	cmd.Flags().StringVar(&h.key, "client-key-file", "", "PEM file with the client's private key, instead of a secret (private_key_jwt)")
	cmd.MarkFlagsMutuallyExclusive("client-secret-file", "client-key-file")
}

// keyFile reads a private key.
func (a *app) keyFile(path string) (*client.Key, error) {
	text, err := a.readFile(path, maxSecretFile)
	if err != nil {
		return nil, err
	}
	key, err := client.ParseKey(text)
	if err != nil {
		return nil, usagef("%s: %v", path, err)
	}
	return key, nil
}

const maxSecretFile = 4096

func (h *holder) credentials(a *app) (client.Credentials, error) {
	c := client.Credentials{ID: cmp.Or(h.id, os.Getenv(envClientID)), Secret: os.Getenv(envClientSecret)}
	if h.file != "" {
		text, err := a.readFile(h.file, maxSecretFile)
		if err != nil {
			return c, err
		}
		c.Secret = strings.TrimSpace(string(text))
	}
	if h.key != "" {
		key, err := a.keyFile(h.key)
		if err != nil {
			return c, err
		}
		c.Key, c.Secret = key, ""
	}
	if c.ID == "" || c.Secret == "" && c.Key == nil {
		return c, usagef("client credentials are required: set %s and %s, or use --client-id with --client-secret-file or --client-key-file", envClientID, envClientSecret)
	}
	return c, nil
}

// tokenArgument takes a token from the command line, or with - from standard input, where no other user of
// the machine can read it.
func (a *app) tokenArgument(argument string) (string, error) {
	if argument != "-" {
		return argument, nil
	}
	text, err := a.readFile("-", 64<<10)
	if err != nil {
		return "", err
	}
	token := strings.TrimSpace(string(text))
	if token == "" {
		return "", usagef("standard input contains no token")
	}
	return token, nil
}
