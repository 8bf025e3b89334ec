package admin

import (
	"cmp"
	"fmt"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// A route's Stops function runs at the node that received the request, before the handler runs at the leader. It returns the
// handles that the request will revoke. It fails only if a bad request could deny the wrong handles; the handler reports
// all other errors.

// stopped is the result of a command that revokes or deletes.
type stopped struct {
	handles []identity.Handle
	known   bool
	status  identity.Status // of the agent or principal, if it still exists
	index   uint64
}

func commitStop(c *api.Call, command fsm.Body) (stopped, error) {
	value, result, err := api.ProposeStop[any](c, command)
	done := stopped{known: true, index: result.Index}
	if err != nil {
		return done, err
	}
	switch change := value.(type) {
	case *fsm.AgentChange:
		if done.handles = change.Handles; change.Agent != nil {
			done.status = change.Agent.Status
		}
	case *fsm.PrincipalChange:
		if done.handles = change.Handles; change.Principal != nil {
			done.status = change.Principal.Status
		}
	case *fsm.DelegationChange:
		done.handles = change.Handles
	case *fsm.Revoked:
		done.handles, done.known = change.Handles, change.Known
	case *identity.Application, *identity.TrustedIssuer: // their deletion reports no handles
	default:
		return done, fmt.Errorf("BUG: %T has the unexpected result %T", command, value)
	}
	return done, nil
}

func commitDeletion(c *api.Call, id string, command fsm.Body) error {
	done, err := commitStop(c, command)
	if err != nil {
		return err
	}
	return c.AnswerStop(&wire.Deleted{ID: id, Handles: done.handles, Known: done.known, Index: done.index}, done.handles)
}

func commitRevocation(c *api.Call, command fsm.Body) error {
	done, err := commitStop(c, command)
	if err != nil {
		return err
	}
	return c.AnswerStop(&wire.Revocation{Handles: api.NonNil(done.handles), Known: done.known, Index: done.index}, done.handles)
}

// killSwitch serves the revoke route of an agent or a principal.
type killSwitch struct {
	// plan finds the target. It returns the response as of this node's view, and the command.
	plan  func(*api.Call, wire.KillRequest) (*wire.Kill, fsm.Body, error)
	reach func(v *fsm.View, id string) fsm.Reach
	read  func(*api.Call) (request wire.KillRequest, dryRun bool, err error)
}

// stop leaves a target that this node does not know to the leader.
func (k killSwitch) stop(c *api.Call) (*api.Stop, error) {
	request, dryRun, err := k.read(c)
	if err != nil {
		return nil, err
	}
	answer, command, err := k.plan(c, request)
	if err != nil || dryRun {
		return &api.Stop{}, nil
	}
	return &api.Stop{Handles: answer.Handles, Keep: command, Answer: answer}, nil
}

func (k killSwitch) handle(c *api.Call) error {
	request, dryRun, err := k.read(c)
	if err != nil {
		return err
	}
	answer, command, err := k.plan(c, request)
	if err != nil {
		return err
	}
	if answer.Principal == "" { // the plan of a pair has its counts
		r := k.reach(c.View(), answer.ID)
		answer.ActiveDelegations, answer.Agents, answer.Principals, answer.Truncated = r.Delegations, r.Agents, r.Principals, r.Truncated
	}
	if dryRun {
		answer.DryRun = true
		c.SetIndex(c.View().Index())
		return c.Answer(fasthttp.StatusOK, answer)
	}
	done, err := commitStop(c, command)
	if err != nil {
		return err
	}
	answer.Status, answer.Handles, answer.Index = cmp.Or(done.status, answer.Status), api.NonNil(done.handles), done.index
	return c.AnswerStop(answer, done.handles)
}

// readKill reads the body and the query of a kill switch.
func readKill(c *api.Call) (request wire.KillRequest, dryRun bool, err error) {
	if err := c.OptionalBody(&request); err != nil {
		return request, false, err
	}
	c.Audit.SetReason(request.Reason)
	if err := c.WaitFor(request.Wait); err != nil {
		return request, false, err
	}
	if err := checkReason(request.Reason); err != nil {
		return request, false, err
	}
	dryRun, err = c.Flag("dry_run")
	return request, dryRun, err
}

// checkReason bounds what is kept with every revocation.
func checkReason(reason string) error {
	if len(reason) > identity.MaxReasonLength {
		return api.InvalidField("/reason", "has %d bytes; at most %d are allowed", len(reason), identity.MaxReasonLength)
	}
	return nil
}

// readReason reads the query parameter of a deletion.
func readReason(c *api.Call) (string, error) {
	reason := c.Query("reason")
	if len(reason) > identity.MaxReasonLength {
		return "", api.InvalidParameter("reason", "has %d bytes; at most %d are allowed", len(reason), identity.MaxReasonLength)
	}
	return reason, nil
}
