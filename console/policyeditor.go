package console

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

// policyReplayTime leaves the page enough time to show a part of a replay that is too long.
const policyReplayTime = 10 * time.Second

const policyExample = `@description("Agents work only in office hours")
forbid (principal is Agent, action, resource)
unless { context.hour >= 7 && context.hour < 19 };
`

type policyEditor struct {
	*wire.Policy // as stored; a new policy has no id
	Draft        string
	Marks        []policyMark
	Replay       *wire.Replay
}

// Height is the number of lines in the text area.
func (e *policyEditor) Height() int { return min(max(strings.Count(e.Draft, "\n")+3, 8), 30) }

// Unsaved reports whether the text area differs from the stored text.
func (e *policyEditor) Unsaved() bool { return e.Draft != textareaText(e.Text) }

// Breaks is the number of calls that would fail, without a noun.
func (e *policyEditor) Breaks() string { return strings.Fields(web.Count(e.Replay.Breaks, "call"))[0] }

// Examples returns a page of the replayed calls with one outcome.
func (e *policyEditor) Examples(outcome string) (calls []wire.ReplayRecord) {
	for _, call := range e.Replay.Examples {
		if call.Outcome == outcome && len(calls) < web.PageSize {
			calls = append(calls, call)
		}
	}
	return calls
}

// textareaText undoes the line ends that browsers send.
func textareaText(text string) string { return strings.ReplaceAll(text, "\r\n", "\n") }

func openPolicy(r *web.Request) (*policyEditor, error) {
	if r.PathValue("id") == "" {
		return &policyEditor{Policy: &wire.Policy{Mode: identity.PolicyMonitor}, Draft: policyExample}, nil
	}
	policy, err := r.API.Policy(r.Context(), r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	return &policyEditor{Policy: policy, Draft: textareaText(policy.Text)}, nil
}

func showPolicy(r *web.Request) error {
	editor, err := openPolicy(r)
	if err != nil {
		return err
	}
	if editor.ID != "" && r.FormValue("tab") == "hits" {
		return showPolicyHits(r, editor.Policy)
	}
	return r.Render("policy.html", editor)
}

// submitPolicy saves or replays the draft.
func submitPolicy(r *web.Request) error {
	draft := wire.PolicyRequest{
		ID:          cmp.Or(r.PathValue("id"), strings.TrimSpace(r.PostFormValue("id"))),
		Description: textareaText(r.PostFormValue("description")), Text: textareaText(r.PostFormValue("text")),
	}
	editor, err := openPolicy(r)
	if err != nil { // the draft must survive
		unread := &wire.Policy{ID: draft.ID}
		unread.Revision, _ = seenRevision(r)               // saving checks it
		if identity.CodeOf(err) == identity.CodeNotFound { // offer to create it again
			unread = &wire.Policy{Mode: identity.PolicyMonitor}
			r.PostForm.Set("id", draft.ID)
		}
		return r.Reject(err, "policy.html", &policyEditor{Policy: unread, Draft: draft.Text})
	}
	editor.Draft = draft.Text
	if r.PostFormValue("do") == "save" {
		if err := savePolicy(r, draft); err != nil {
			return editor.reject(r, err)
		}
		return r.Redirect(web.Path(policiesPath, draft.ID))
	}
	if editor.Replay, err = replayPolicy(r, draft); err != nil {
		return editor.reject(r, err)
	}
	return r.Render("policy.html", editor)
}

func savePolicy(r *web.Request, draft wire.PolicyRequest) error {
	if r.PathValue("id") == "" {
		draft.Mode = identity.PolicyMonitor
		_, err := r.API.CreatePolicy(r.Context(), draft)
		return err
	}
	revision, err := seenRevision(r)
	if err == nil {
		_, err = r.API.ReplacePolicy(r.Context(), draft, revision)
	}
	return err
}

// replayPolicy treats the draft as enforced. In its own mode, a monitored policy would break nothing.
func replayPolicy(r *web.Request, draft wire.PolicyRequest) (*wire.Replay, error) {
	since, err := time.ParseDuration(r.PostFormValue("since"))
	if err != nil {
		return nil, web.Invalid("since", "must be a duration such as 24h")
	}
	draft.ID, draft.Mode = cmp.Or(draft.ID, "unnamed-draft"), identity.PolicyEnforce
	request := wire.ReplayRequest{SinceSeconds: int64(since / time.Second), Records: wire.MaxReplayRecords, Examples: wire.MaxReplayedShown}
	ctx, cancel := context.WithTimeout(r.Context(), policyReplayTime)
	defer cancel()
	replay, err := r.API.ReplayAll(ctx, request, []wire.PolicyRequest{draft})
	if err != nil && ctx.Err() != nil {
		return r.API.Replay(r.Context(), request, []wire.PolicyRequest{draft})
	}
	return replay, err
}

// reject moves each error that has a position from the summary to its line.
func (e *policyEditor) reject(r *web.Request, err error) error {
	problem := *r.Explain(err)
	fields := problem.Fields
	problem.Fields = nil
	for _, field := range fields {
		field.Pointer = strings.TrimPrefix(field.Pointer, "/policies/0") // a replay has a list of drafts
		if mark, ok := markPolicy(e.Draft, field.Detail); ok && field.Pointer == "/text" {
			e.Marks = append(e.Marks, mark)
		} else {
			problem.Fields = append(problem.Fields, field)
		}
	}
	if len(e.Marks) > 0 {
		problem.Title, problem.Detail = "The policy has "+web.Count(len(fields), "error"), "Nothing was saved. The marks below show what to correct."
	}
	return r.Reject(&problem, "policy.html", e)
}
