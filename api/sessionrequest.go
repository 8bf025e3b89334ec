package api

import (
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// SessionRequest is wire.SessionRequest as read by hand: this is the hot path of fleets.
type SessionRequest struct {
	Agent, Principal, Reason string
	Scopes                   identity.Scopes
	Audience                 []string
	Seconds                  int64
	Approval                 string
}

func ReadSessionRequest(data []byte) (SessionRequest, error) {
	var s SessionRequest
	var seen uint8
	r := jsonReader{data: data}
	if r.next() == 0 {
		return s, identity.Errorf(identity.CodeInvalid, "the request has no body").WithHint("send a JSON object")
	}
	text := func(to *string) error {
		if r.null() {
			return nil
		}
		value, err := r.str()
		*to = value
		return err
	}
	err := r.object(func(name []byte) (err error) {
		var bit uint8
		switch string(name) {
		case "agent_id":
			bit = 1
			s.Agent, err = r.str()
		case "principal_user_id":
			bit = 2
			err = text(&s.Principal)
			if err == nil && s.Principal == "" && r.data[r.pos-1] == '"' {
				err = r.fail("is empty; leave it out, or null, for an autonomous run")
			}
		case "requested_scopes":
			bit = 4
			var names []string
			if names, err = r.strings(identity.MaxScopes); err == nil {
				if s.Scopes, err = identity.NewScopes(names); err != nil {
					err = r.fail("%v", err)
				}
			}
		case "trigger_reason":
			bit = 8
			err = text(&s.Reason)
		case "max_duration_seconds":
			bit = 16
			if !r.null() {
				start := r.pos
				if s.Seconds, err = r.integer(); err == nil && s.Seconds == 0 {
					err = r.saysNothing(start)
				}
			}
		case "audience":
			bit = 32
			s.Audience, err = r.strings(identity.MaxApplications)
		case "approval_id":
			bit = 64
			err = text(&s.Approval)
		default:
			return r.fail("is unknown; the fields here are agent_id, principal_user_id, requested_scopes, trigger_reason, max_duration_seconds, audience, approval_id")
		}
		if err == nil && seen&bit != 0 {
			return r.fail("is there twice")
		}
		seen |= bit
		return err
	})
	if err == nil {
		err = r.end()
	}
	if err != nil {
		return s, err
	}
	return s, s.Validate()
}

func (s *SessionRequest) Validate() error {
	switch {
	case s.Agent == "":
		return InvalidField("/agent_id", "is missing")
	case s.Seconds < 0:
		return InvalidField("/max_duration_seconds", "is %d; it must not be negative", s.Seconds)
	case len(s.Reason) > identity.MaxReasonLength:
		return InvalidField("/trigger_reason", "has %d bytes; at most %d are allowed", len(s.Reason), identity.MaxReasonLength)
	}
	if s.Principal != "" {
		if err := identity.ValidPrincipal(s.Principal); err != nil {
			return InvalidField("/principal_user_id", "%v", err)
		}
	}
	return nil
}

// Delegation is what a runtime lends for a session: its scopes, for as long as it was asked to last.
func (s *SessionRequest) Delegation(agent *identity.Agent) wire.DelegationRequest {
	scopes, seconds := s.Scopes, s.Seconds
	if scopes == "" {
		scopes = agent.DefaultScopes
	}
	if seconds == 0 {
		seconds = agent.MaxSessionSeconds
	}
	return wire.DelegationRequest{
		PrincipalID: s.Principal, AgentID: agent.Name, Scopes: scopes,
		Duration: min(max(seconds, identity.MinDelegationSeconds), identity.MaxDelegationSeconds), Reason: s.Reason,
	}
}
