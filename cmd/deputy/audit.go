package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/internal/auditview"
)

func (a *app) auditCommand() *cobra.Command {
	r := resource{app: a, path: "audit", noun: "session", idName: "ID", sample: "ses_01ks8n1x5b5e5fh2wwt0rrnq7a"}
	return group(&cobra.Command{Use: "audit", Short: "Query and verify the audit trail"},
		a.auditTail(), a.auditQuery(r), a.auditVerify(), a.auditProve(),
		r.item("session", "Show a session's mint, calls and stop, oldest first", "\n-o json", a.auditSession),
		r.command("checkpoints", "Show the nodes' checkpoints of each other's logs, and their keys", "-o json > witnesses.json", a.auditCheckpoints),
		r.command("sinks", "Show the delivery progress of each node's audit sinks", "", a.auditSinks),
	)
}

// auditFlags are what narrows the trail.
type auditFlags struct {
	filter   client.AuditFilter
	from, to string
}

func (f *auditFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	for _, text := range []struct {
		to        *string
		name, doc string
	}{
		{&f.filter.Agent, "agent", "filter by an agent anywhere in the chain"},
		{&f.filter.Principal, "principal", "filter by principal; 'autonomous' selects records without one"},
		{&f.filter.Session, "session", "filter by session"},
		{&f.filter.Kind, "kind", "filter by kinds, separated by commas: mint, exchange, introspect, tool, revoke, admin, refuse …"},
		{&f.filter.Tool, "tool", "filter by tool"},
		{&f.filter.Decision, "decision", "filter by decision: allowed or denied"},
		{&f.filter.Outcome, "outcome", "filter by outcome: success or failure"},
		{&f.filter.Policy, "policy", "filter by the policy that decided, or would have in monitor mode"},
		{&f.filter.Delegation, "delegation", "filter by delegation"},
		{&f.filter.Approval, "approval", "filter by approval: its request, decision and use"},
		{&f.filter.Application, "application", "filter by the calling or reporting application"},
		{&f.filter.Credential, "credential", "filter by the caller's credential"},
		{&f.filter.Target, "target", "filter by target, such as agents/inbox-assistant"},
		{&f.filter.SourceIP, "source-ip", "filter by source address"},
		{&f.filter.RequestID, "request", "filter by request id"},
		{&f.filter.TraceID, "trace", "filter by trace id"},
		{&f.from, "from", "start of the period: a time such as 2026-04-17T08:00:00Z, or an age such as 2h"},
		{&f.to, "to", "end of the period, exclusive: a time or an age"},
	} {
		flags.StringVar(text.to, text.name, "", text.doc)
	}
}

func (f *auditFlags) read(now time.Time) (err error) {
	if f.filter.From, err = timeOrAgo("from", f.from, now); err == nil {
		f.filter.To, err = timeOrAgo("to", f.to, now)
	}
	return err
}

func timeOrAgo(flag, text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if ago, err := time.ParseDuration(text); err == nil && ago >= 0 {
		return now.Add(-ago), nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return time.Time{}, usagef("--%s is %q; it must be a time such as 2026-04-17T08:00:00Z, or an age such as 2h", flag, text)
	}
	return at, nil
}

func (a *app) auditQuery(r resource) *cobra.Command {
	const examples = `--agent inbox-assistant --decision denied --from 24h
--kind revoke,admin --oldest-first -o json
--policy scopes-within-defaults --all -o json | jq -r '.[].session'`
	var f auditFlags
	cmd := r.command("query", "Read the audit trail of all nodes, newest first", examples, func(in *input) (any, error) {
		if err := f.read(a.now()); err != nil {
			return nil, err
		}
		trail := trailReader{in: in}
		records, next, err := trail.read(func(l client.List) (*client.AuditPage, error) { return in.client.Audit(in.ctx, f.filter, l) })
		if err != nil {
			return nil, err
		}
		defer a.noteSilent(trail.nodes)
		return nil, a.printAudit(records, next)
	})
	f.add(cmd)
	cmd.Flags().BoolVar(&f.filter.OldestFirst, "oldest-first", false, "show the oldest records first")
	return a.paged(aliased(cmd, "list"))
}

// trailReader reads the audit trail, and collects the nodes that it asked.
type trailReader struct {
	in    *input
	nodes []wire.AuditNode
}

// read returns the records of the requested pages.
func (t *trailReader) read(get func(client.List) (*client.AuditPage, error)) (records []wire.AuditRecord, next string, err error) {
	records = []wire.AuditRecord{}
	next, err = t.in.eachPage(func(l client.List) (string, error) {
		p, err := get(l)
		if err != nil {
			return "", err
		}
		records, t.nodes = append(records, p.Items...), append(t.nodes, p.Nodes...)
		return p.Next, nil
	})
	return records, next, err
}

func (a *app) printAudit(records []wire.AuditRecord, next string) error {
	return a.print(view{value: records, next: next, draw: func(s *sheet) {
		s.row("TIME", "NODE", "KIND", "DECISION", "WHO", "WHAT", "REASON", "SESSION")
		for i := range records {
			r := &records[i]
			s.row(r.Time.Time().Format("2006-01-02 15:04:05.000Z"), fmt.Sprintf("%s:%d", r.Node, r.Sequence), r.Kind, decisionText(r),
				chainText(r), brief(whatText(r)), brief(reasonText(r)), r.Session)
		}
	}})
}

// noteSilent warns once about each node that did not reply.
func (a *app) noteSilent(nodes []wire.AuditNode) {
	warned := map[string]bool{}
	for _, n := range nodes {
		if !n.Replied && !warned[n.ID] {
			warned[n.ID] = true
			a.note("warning: the records of %s are missing: %s", n.ID, n.Error)
		}
	}
}

// chainText shows on whose behalf something was done: user → agent → sub-agent; where no agent acted, who did.
func chainText(r *wire.AuditRecord) string {
	var links []string
	for _, link := range r.Chain {
		links = append(links, link.User+link.Agent)
	}
	return cmp.Or(strings.Join(links, " → "), r.Agent, r.Principal, r.Person, r.Application, r.Credential, r.SourceIP)
}

// whatText shows what was done, to what.
func whatText(r *wire.AuditRecord) string {
	parts := []string{r.Tool, r.Action, r.Target}
	if r.Kind == "mint" || r.Kind == "exchange" {
		parts = []string{r.Scope}
	}
	return strings.Join(nonEmpty(parts...), " ")
}

// reasonText shows the error code, or the reason for a stop.
func reasonText(r *wire.AuditRecord) string {
	if r.Kind == "revoke" {
		return cmp.Or(r.Reason, r.Detail)
	}
	return r.Reason
}

func decisionText(r *wire.AuditRecord) string {
	switch {
	case auditview.IsGatewayOutcome(r) && r.Reason == "unknown":
		return "allowed, unknown"
	case r.Decision == "allowed" && r.Outcome == "failure":
		return "allowed, failed"
	case auditview.IsGatewayOutcome(r):
		return "allowed, finished"
	}
	return r.Decision
}

// followEvery is how often tail -f asks for what is new.
const followEvery = time.Second

func (a *app) auditTail() *cobra.Command {
	var f auditFlags
	var follow bool
	var lines int
	cmd := &cobra.Command{
		Use:   "tail",
		Short: "Show the newest records, and follow new ones with -f",
		Example: `  deputy audit tail -f
  deputy audit tail -f --decision denied -o json | jq -r .reason`,
		Args: exactly(),
		RunE: a.local(func(ctx context.Context, _ []string) error {
			if err := f.read(a.now()); err != nil {
				return err
			}
			if lines < 1 || lines > 1000 {
				return usagef("--lines is %d; it must be between 1 and 1000", lines)
			}
			return a.tail(ctx, &f.filter, lines, follow)
		}),
	}
	f.add(cmd)
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "print new records until interrupted")
	cmd.Flags().IntVarP(&lines, "lines", "n", 20, "number of existing records to show")
	return cmd
}

// tail prints one record per line. It cannot align columns, because later records are not known yet.
func (a *app) tail(ctx context.Context, f *client.AuditFilter, lines int, follow bool) error {
	ask := func(f client.AuditFilter, l client.List) (p *client.AuditPage, err error) {
		err = a.call(ctx, func(ctx context.Context, c *client.Client) error {
			p, err = c.Audit(ctx, f, l)
			return err
		})
		return p, err
	}
	p, err := ask(*f, client.List{Limit: lines})
	if err != nil {
		return err
	}
	since := a.now()
	shown := map[string]bool{}
	for _, r := range slices.Backward(p.Items) {
		if err := a.tailLine(&r); err != nil {
			return err
		}
		since, shown[r.Hash] = r.Time.Time(), true
	}
	silent := map[string]string{}
	later := *f
	later.OldestFirst = true
	if p.Follow == "" { // a node is missing or old; a time misses late records, but avoids that node's whole history
		later.From = since
	}
	for cursor := p.Follow; follow; {
		for _, n := range p.Nodes {
			if n.Error != silent[n.ID] {
				silent[n.ID] = n.Error
				if n.Error != "" {
					a.note("warning: the records of %s are missing: %s", n.ID, n.Error)
				}
			}
		}
		if p, err = ask(later, client.List{After: cursor}); err != nil {
			break
		}
		for i := range p.Items {
			if shown[p.Items[i].Hash] {
				continue
			}
			if err := a.tailLine(&p.Items[i]); err != nil {
				return err
			}
		}
		if cursor = p.Cursor; p.Next != "" {
			continue
		}
		select {
		case <-ctx.Done():
		case <-time.After(followEvery):
		}
		if ctx.Err() != nil {
			break
		}
	}
	if ctx.Err() != nil {
		return nil // interrupted, which is how it ends
	}
	return err
}

func (a *app) tailLine(r *wire.AuditRecord) error {
	switch a.output {
	case formatJSON:
		_, err := fmt.Fprintf(a.out, "%s\n", r.Line)
		return err
	case formatYAML:
		if _, err := fmt.Fprintln(a.out, "---"); err != nil {
			return err
		}
		return writeYAML(a.out, r)
	}
	parts := []string{
		r.Time.Time().Format("15:04:05.000"), fmt.Sprintf("%s:%d", r.Node, r.Sequence), r.Kind, decisionText(r), chainText(r), whatText(r), r.Reason, r.Session,
	}
	_, err := fmt.Fprintln(a.out, printable(strings.Join(nonEmpty(parts...), "  ")))
	return err
}
