package api

import (
	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// Stop is what a request is about to end, as far as the node that was asked can tell. That node denies it at
// once, before it proposes or forwards anything; the leader, who decides, goes by its own state.
type Stop struct {
	Handles []identity.Handle
	// Keep is the command to be kept where no majority can be had; nil: the request is refused then. Only what
	// stops something may be committed later without asking again whether the caller still may.
	Keep fsm.Body
	// Answer is the response in that case, without its progress; nil: an empty 200, as RFC 7009 has it.
	Answer stopAnswer
}

// WriteStop is write for what ends something.
func (a *API) WriteStop(c *Call, s *Stop, handler func(*Call) error) error {
	if err := c.readWaitOptions(); err != nil {
		return err
	}
	if err := a.plan(c); err != nil {
		return err
	}
	if c.origin != nil { // the node that was asked has denied it
		return a.runAtLeader(c, handler)
	}
	about := s.Handles
	if c.conditional() { // whether anything is stopped, only the log knows
		s = &Stop{}
	}
	c.Audit.handles, c.Audit.stopped = s.Handles, c.now
	var denial Denied
	if len(s.Handles) > 0 {
		denial = a.Denials.Deny(s.Handles)
		defer denial.Release() // the log confirms the entries, or they expire
	}
	err := a.attempts(c, handler)
	if err == nil && c.outcome.succeeded() {
		c.Audit.handles = about
	}
	if code := identity.CodeOf(err); s.Keep != nil && (code == identity.CodeNoLeader || code == identity.CodeOutcomeUnknown) {
		return a.keepStop(c, s, denial, err)
	}
	if err == nil && c.command.wait.fenced && denial != nil && c.outcome.status == fasthttp.StatusOK && c.route.reportsProgress() {
		c.outcome.denied = denyProgress(denial)
	}
	return err
}

// keepStop takes a stop that no majority could be had for. The caller may be known from a state that is old: to stop
// something is the safe direction.
func (a *API) keepStop(c *Call, s *Stop, denial Denied, refusal error) error {
	command := fsm.Command{ID: c.command.internal, Time: a.Now(), By: c.caller.ID(), Body: s.Keep}
	if err := a.Denials.Keep(command, s.Handles); err != nil {
		a.Logger.Error("keeping a revocation that no majority could be had for", "request", string(c.id), "error", err)
		return refusal
	}
	c.outcome = outcome{}
	if c.command.wait.fenced {
		c.outcome.fence = fenceIncomplete
	}
	if s.Answer == nil {
		return c.Answer(fasthttp.StatusOK, nil)
	}
	progress := s.Answer.Progress()
	progress.Detail = "no majority can be reached; this node keeps it, denies it at every node that it reaches, and will commit it when a majority is back"
	if denial != nil && c.command.wait.fenced {
		c.outcome.denied = denyProgress(denial)
	}
	return c.Answer(fasthttp.StatusAccepted, s.Answer)
}
