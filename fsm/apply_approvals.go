package fsm

import (
	"cmp"
	"slices"

	"github.com/deputy-id/deputy/identity"
)

// bindingKey orders approvals by who wants what. Neither an agent's name nor a binding holds a zero byte.
func bindingKey(agent, binding, id string) string { return agent + "\x00" + binding + "\x00" + id }

func (s *state) requestApproval(b RequestApproval) (*identity.Approval, *identity.Error) {
	a := b.Approval
	if a.ID == "" || a.Agent == "" || a.Binding == "" {
		return nil, invalid("the approval lacks its id, its agent or what it is for")
	}
	agent, ok := s.agents.find(a.Agent)
	if !ok {
		return nil, notFound("agent", a.Agent)
	}
	if used, ok := approvalUsedBy(s.approvalsByBinding.work, &a, Use{s.by, b.Call, s.time}); ok {
		return used, nil
	}
	for _, h := range a.Handles {
		if _, revoked := s.revocations.get(h); revoked {
			return nil, identity.Errorf(identity.CodeRevoked, "the approval could never be used, because %s", stopReason(h)).WithHint("start a new session")
		}
	}
	if open, ok := approvalFor(s.approvalsByBinding.work, a.Agent, a.Binding, agent.Generation, s.time); ok {
		if !TooLenient(open, &a) {
			return s.joinApproval(s.keepAnswer(open, b.Call), b.Person)
		}
		s.stopApproval(*open, "the request now needs another approver than the user")
	}
	if _, ok := find(s.approvals.work, a.ID); ok {
		return nil, alreadyExists("approval", a.ID)
	}
	switch ofUser, ofAgent := countPending(s.approvalsByBinding.work, a.Agent, s.addressesOf(a.Principal), "", s.time); {
	case s.format < 2 && ofAgent >= identity.MaxPendingApprovals:
		return nil, limitReached("pending approvals of one agent", identity.MaxPendingApprovals)
	case ofUser >= identity.MaxPendingApprovals:
		return nil, limitReached("pending approvals of one agent and user", identity.MaxPendingApprovals)
	case ofAgent >= identity.MaxAgentApprovals:
		return nil, limitReached("pending approvals of one agent", identity.MaxAgentApprovals)
	}
	if s.approvals.len() >= identity.MaxApprovals && !s.dropFinishedApproval() {
		return nil, limitReached("approvals", identity.MaxApprovals)
	}
	a.Status, a.Created, a.Generation, a.AskedBy = identity.ApprovalPending, s.time, agent.Generation, []string{s.by}
	a.Expires = min(a.Expires, after(s.time, identity.MaxApprovalSeconds*second))
	a.DecidedBy, a.Decided, a.Note, a.UsedBy, a.UsedFor, a.Used = "", 0, "", "", "", 0
	a.AskedByPeople = withPerson(nil, b.Person)
	return s.keepAnswer(s.fileApproval(a), b.Call), nil
}

// keepAnswer returns an open approval as a gateway's call sees it. A call that has found it pending keeps that answer.
// Otherwise a delayed attempt could use the approval after the gateway has refused the call.
func (s *state) keepAnswer(open *identity.Approval, call string) *identity.Approval {
	a := *open
	switch refused := slices.Contains(a.RefusedCalls, call); {
	case refused && a.Status == identity.ApprovalApproved:
		a.Status = identity.ApprovalPending
	case !refused && call != "" && a.Status == identity.ApprovalPending:
		latest := a.RefusedCalls[max(0, len(a.RefusedCalls)+1-identity.MaxApprovalAskers):]
		a.RefusedCalls = append(slices.Clip(latest), call)
		s.storeApproval(&a) // a new revision would repeat the webhook
	}
	return &a
}

// TooLenient reports whether an open approval relies on the user's own decision, which the wanted one does not accept.
func TooLenient(open, wanted *identity.Approval) bool {
	return !wanted.UserMayApprove &&
		(open.Status == identity.ApprovalPending && open.UserMayApprove || open.Status == identity.ApprovalApproved && open.DecidedByUser)
}

// withoutArguments keeps the arguments out of the command's receipt, which outlives the decision.
func withoutArguments(a *identity.Approval, refusal *identity.Error) (*identity.Approval, *identity.Error) {
	if refusal != nil {
		return nil, refusal
	}
	bare := *a
	bare.Arguments = ""
	return &bare, nil
}

func withPerson(people []string, person string) []string {
	if person == "" || slices.Contains(people, person) {
		return people
	}
	return append(slices.Clip(people), person)
}

// joinApproval has the caller be one of those who asked, who can't decide.
func (s *state) joinApproval(open *identity.Approval, person string) (*identity.Approval, *identity.Error) {
	if open.Status != identity.ApprovalPending || !open.Decided.IsZero() || open.WasAskedBy(s.by) {
		return open, nil
	}
	if len(open.AskedBy) >= identity.MaxApprovalAskers {
		return nil, limitReached("callers that ask for the same approval", identity.MaxApprovalAskers)
	}
	a := *open
	a.AskedBy, a.AskedByPeople = append(slices.Clip(a.AskedBy), s.by), withPerson(a.AskedByPeople, person)
	return s.fileApproval(a), nil
}

// Refusal returns why a caller cannot make this decision at now, or nil. It does not check roles.
func (b DecideApproval) Refusal(a *identity.Approval, caller string, now identity.Instant) *identity.Error {
	const another = "have another person with role approver decide"
	switch {
	case b.Approve && a.WasAskedBy(caller):
		return identity.Errorf(identity.CodeForbidden, "%s has asked for approval %s itself; another caller has to decide", caller, a.ID).WithHint(another)
	case b.Approve && b.IsUser && !a.UserMayApprove:
		return identity.Errorf(identity.CodeForbidden, "the agent acts for you, so another person has to approve this").WithHint(another)
	case b.Approve && !b.IsUser && slices.Contains(a.AskedByPeople, b.Person):
		return identity.Errorf(identity.CodeForbidden, "the request came from your sign-in or from an API token that you created, so another person has to approve it").WithHint(another)
	case a.Status != identity.ApprovalPending && (a.Status != identity.ApprovalApproved || b.Approve):
		return identity.Errorf(identity.CodeConflict, "approval %s is %s already", a.ID, a.Status)
	case a.Stopped != "":
		return approvalStopped(a)
	case now >= a.Expires:
		return identity.Errorf(identity.CodeConflict, "approval %s has expired at %s", a.ID, a.Expires).WithHint("have the agent ask again")
	}
	return nil
}

func (s *state) decideApproval(b DecideApproval) (*identity.Approval, *identity.Error) {
	old, ok := find(s.approvals.work, b.ID)
	if !ok {
		return nil, notFound("approval", b.ID)
	}
	if refusal := b.Refusal(old, s.by, s.time); refusal != nil {
		return nil, refusal
	}
	a := *old
	a.Status = identity.ApprovalDenied
	if b.Approve {
		a.Status, a.Handles = identity.ApprovalApproved, slices.Concat(a.Handles, b.Handles)
	}
	a.DecidedBy, a.Decided, a.Note = s.texts.intern(s.by), s.time, b.Note
	a.DecidedByPerson, a.DecidedByUser = b.Person, b.IsUser
	return s.fileApproval(a), nil
}

func (s *state) consumeApproval(b ConsumeApproval) (*identity.Approval, *identity.Error) {
	old, ok := find(s.approvals.work, b.ID)
	if !ok || old.Agent != b.Agent {
		return nil, notFound("approval", b.ID)
	}
	agent, ok := s.agents.find(old.Agent)
	switch {
	case !ok || agent.Generation != old.Generation:
		return nil, identity.Errorf(identity.CodeConflict, "agent %q was stopped since approval %s was asked for", old.Agent, old.ID).
			WithHint("ask again")
	case old.Binding != b.Binding:
		return nil, identity.Errorf(identity.CodeConflict, "approval %s is for another request", old.ID).
			WithHint("repeat the request exactly as it was approved, or ask for an approval of this one")
	case (Use{s.by, b.For, s.time}).repeats(old):
		return old, nil
	case old.Stopped != "":
		return nil, approvalStopped(old)
	case old.Status == identity.ApprovalConsumed:
		return nil, identity.Errorf(identity.CodeConflict, "approval %s was used up at %s; it is good for one use", old.ID, old.Used).
			WithHint("ask again")
	case old.Status == identity.ApprovalDenied:
		return nil, identity.Errorf(identity.CodeApprovalDenied, "approval %s was denied by %s", old.ID, old.DecidedBy)
	case old.Status != identity.ApprovalApproved, slices.Contains(old.RefusedCalls, b.For):
		return nil, identity.Errorf(identity.CodeApprovalRequired, "approval %s was not decided yet", old.ID)
	case s.time >= old.Expires:
		return nil, identity.Errorf(identity.CodeConflict, "approval %s has expired at %s", old.ID, old.Expires).WithHint("ask again")
	case old.DecidedBy == s.by, b.Person != "" && b.Person == old.DecidedByPerson && !old.DecidedByUser:
		return nil, identity.Errorf(identity.CodeForbidden, "%s has given approval %s itself; another caller has to use it", cmp.Or(b.Person, s.by), old.ID)
	}
	a := *old
	a.Status, a.UsedBy, a.UsedFor, a.Used = identity.ApprovalConsumed, s.texts.intern(s.by), b.For, s.time
	a.UsedByPerson = b.Person
	return s.fileApproval(a), nil
}

// fileApproval stores an approval. Arguments are customer data, so they stay only while a person needs to read them.
func (s *state) fileApproval(a identity.Approval) *identity.Approval {
	if !a.Open(s.time) {
		a.Handles, a.RefusedCalls = nil, nil
	}
	if !a.Open(s.time) || a.Status != identity.ApprovalPending {
		a.Arguments = ""
	}
	if old, ok := find(s.approvals.work, a.ID); ok {
		s.approvalsByHandle.remove(old)
	}
	s.approvalsByHandle.add(&a)
	a.Revision, s.approvalsRevision = s.index, s.index
	s.storeApproval(&a)
	return &a
}

func (s *state) storeApproval(a *identity.Approval) {
	s.approvals.set(named[*identity.Approval]{a.ID, a})
	s.approvalsByBinding.set(named[*identity.Approval]{bindingKey(a.Agent, a.Binding, a.ID), a})
}

func (s *state) dropApproval(a *identity.Approval) {
	s.approvalsByHandle.remove(a)
	s.approvals.delete(named[*identity.Approval]{key: a.ID})
	s.approvalsByBinding.delete(named[*identity.Approval]{key: bindingKey(a.Agent, a.Binding, a.ID)})
	s.approvalsRevision = s.index
}

// dropFinishedApproval makes room where the table is full: the oldest goes of which nothing can come any more. One that
// was denied and has not expired stays, as it still answers a caller that asks again.
func (s *state) dropFinishedApproval() bool {
	var finished *identity.Approval
	s.approvals.work.Scan(func(n named[*identity.Approval]) bool {
		if (n.value.Status == identity.ApprovalConsumed || s.time >= n.value.Expires) && !justUsed(n.value, s.time) {
			finished = n.value
		}
		return finished == nil
	})
	if finished == nil {
		return false
	}
	s.dropApproval(finished)
	return true
}

// purgeApprovals forgets those that have expired a day ago, and the arguments of all expired ones.
func (s *state) purgeApprovals(done *Purged, budget *int) {
	var over, undecided []*identity.Approval
	s.approvals.work.Scan(func(n named[*identity.Approval]) bool {
		if len(over) < *budget && after(n.value.Expires, keepExpired) <= s.time {
			over = append(over, n.value)
		} else if n.value.Arguments != "" && n.value.Expires <= s.time {
			undecided = append(undecided, n.value)
		}
		return len(over) < *budget
	})
	for _, a := range over {
		s.dropApproval(a)
	}
	done.Approvals = len(over)
	*budget -= len(over)
	for _, a := range undecided[:max(0, min(len(undecided), *budget))] {
		s.fileApproval(*a)
		*budget--
	}
}

// forgetApprovals drops all of them: what a human said yes to may have been used up, or taken back, where nobody here
// knows of it.
func (s *state) forgetApprovals() {
	if s.approvals.len() > 0 {
		clear(s.approvalsByHandle)
		s.approvals, s.approvalsByBinding = newTable[identity.Approval](), newNamed[*identity.Approval]()
		s.approvalsRevision = s.index
	}
}
