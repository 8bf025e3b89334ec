package main

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
)

// resource builds the commands of one noun, such as "agent". It supplies their usage lines, examples, argument checks,
// completion and output, so a noun's file contains only flags, API calls and table layouts.
//
// It has no type parameters: this package is recompiled after every change below it, and each instantiation adds to that.
type resource struct {
	app     *app
	path    string // the command words after "deputy"
	noun    string // the name of one object in messages
	idName  string // the placeholder of an object's id in usage lines, such as NAME
	sample  string // the id in examples
	idsFrom string // the API path that lists ids for shell completion; optional
}

// input is what an action receives.
type input struct {
	ctx    context.Context
	client *client.Client
	args   []string
	id     string // the first argument, if there is one
	body   any    // the request body, if the command has a form
	page   client.List
	all    bool // read every page
}

// action calls the cluster and returns a result for app.print. It returns nil if it has printed the result itself.
type action func(*input) (any, error)

// command builds a command without arguments. Each line of examples holds the words after the verb.
func (r resource) command(use, short, examples string, act action) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: exactly(), RunE: r.app.remote(act)}
	var lines []string
	for words := range strings.SplitSeq(examples, "\n") {
		lines = append(lines, strings.TrimRight("  deputy "+r.path+" "+cmd.Name()+" "+words, " "))
	}
	cmd.Example = strings.Join(lines, "\n")
	return cmd
}

// item builds a command whose argument names one object. Each line of examples holds the words after the id.
func (r resource) item(verb, short, examples string, act action) *cobra.Command {
	id := r.sample + " "
	cmd := r.command(verb+" "+r.idName, short, id+strings.ReplaceAll(examples, "\n", "\n"+id), act)
	cmd.Args = exactly(r.argument())
	if r.idsFrom != "" {
		cmd.ValidArgsFunction = r.completeIDs
	}
	return cmd
}

// argument describes the id in error messages.
func (r resource) argument() string { return "the " + r.noun + " (" + r.idName + ")" }

// list builds the command that lists objects page by page.
func (r resource) list(short, examples string, act action) *cobra.Command {
	return r.app.paged(r.command("list", short, examples, act))
}

// search is list with --search and --sort. The help shows the sample term and the columns.
func (r resource) search(short, examples, term, columns string, act action) *cobra.Command {
	cmd := r.list(short, examples+"\n--search "+term+" --sort=-created", act)
	cmd.Flags().StringVar(&r.app.page.Search, "search", "", "words, or terms such as "+term+"; all must match")
	cmd.Flags().StringVar(&r.app.page.Sort, "sort", "", columns+"; a leading - reverses the order")
	return cmd
}

// create builds a command that sends a form. If the form has a name field, the argument fills it.
func (r resource) create(verb, short, examples string, f *form, send action) *cobra.Command {
	act := f.submit(r.app, f.whole, send)
	if f.name == nil {
		return f.attach(r.command(verb, short, examples, act))
	}
	cmd := f.attach(r.item(verb, short, examples, act))
	cmd.Use += " | " + verb + " -f FILE"
	cmd.ValidArgsFunction = nil
	cmd.Args = func(_ *cobra.Command, args []string) error {
		switch {
		case f.file == "" && len(args) == 0:
			return usagef("%s is missing; pass it as an argument, or pass JSON with -f FILE", r.argument())
		case f.file != "" && len(args) > 0:
			return usagef("unexpected argument %q: the file of -f already names the %s", args[0], r.noun)
		case len(args) > 1:
			return usagef("expected one %s, got %d", r.noun, len(args))
		case len(args) == 1:
			*f.name = args[0]
		}
		return nil
	}
	return cmd
}

// update builds the command that sends the changed fields of a form as a merge patch.
func (r resource) update(short, examples string, f *form, send action) *cobra.Command {
	cmd := f.attach(r.item("update", short, examples, f.submit(r.app, f.patch, send)))
	cmd.Long = short + ". A repeatable flag replaces the whole list. The file of -f is a JSON merge patch (RFC 7396)."
	return conditional(cmd)
}

// stop builds a command that revokes tokens of one object. The action finds --reason and --wait in app.stop.
func (r resource) stop(verb, short, examples string, act action) *cobra.Command {
	return r.app.stopping(r.item(verb, short, examples, act), wire.WaitCommitted)
}

// completeIDs offers ids from the cluster to the shell. It offers none after an error or a second's wait.
func (r resource) completeIDs(cmd *cobra.Command, args []string, _ string) (ids []cobra.Completion, _ cobra.ShellCompDirective) {
	c, err := r.app.client()
	if err != nil || len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	ctx, cancel := context.WithTimeout(cmd.Root().Context(), time.Second)
	defer cancel()
	var objects []struct {
		ID string `json:"id"`
	}
	if _, err := c.Do(ctx, &client.Request{Method: http.MethodGet, Path: r.idsFrom}, &objects); err == nil {
		for _, o := range objects {
			ids = append(ids, o.ID)
		}
	}
	return ids, cobra.ShellCompDirectiveNoFileComp
}

// completeFlags adds completion to every flag of cmd and its subcommands that is named after the resource.
func (r resource) completeFlags(cmd *cobra.Command) {
	if cmd.Flags().Lookup(r.noun) != nil {
		mustComplete(cmd.RegisterFlagCompletionFunc(r.noun, r.completeIDs))
	}
	for _, child := range cmd.Commands() {
		r.completeFlags(child)
	}
}

// list reads the requested page, or every page with --all, and returns it as a table.
func list[T any](in *input, get func(context.Context, client.List) (*client.Page[T], error), header string, row func(*sheet, *T)) (any, error) {
	items := []T{}
	next, err := in.eachPage(func(l client.List) (string, error) {
		p, err := get(in.ctx, l)
		if err != nil {
			return "", err
		}
		items = append(items, p.Items...)
		return p.Next, nil
	})
	return view{value: items, next: next, draw: func(s *sheet) {
		s.row(strings.Fields(header)...)
		for i := range items {
			row(s, &items[i])
		}
	}}, err
}

// eachPage calls read for the requested page, or for every page with --all. It returns the cursor of the unread rest.
func (in *input) eachPage(read func(client.List) (next string, err error)) (string, error) {
	for l := in.page; ; {
		next, err := read(l)
		// A cursor that does not advance would make this loop endless.
		if err != nil || !in.all || next == "" || next == l.After {
			return next, err
		}
		l.After = next
	}
}
