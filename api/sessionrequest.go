package api

import (
	"reflect"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// SessionRequest is a decoded wire.SessionRequest.
type SessionRequest struct {
	Agent, Principal, Reason string
	Scopes                   identity.Scopes
	Audience                 []string
	Seconds                  int64
	Approval                 string
}

// ReadSessionRequest decodes and validates a body. It avoids reflection, because it is on the path of a mint.
func ReadSessionRequest(data []byte) (s SessionRequest, err error) {
	if err := readJSON(data, s.read); err != nil {
		return s, err
	}
	return s, s.Validate()
}

func (s *SessionRequest) read(r bodyReader) {
	for r.Object(); r.More(); {
		switch string(r.Bytes()) {
		case "agent_id":
			s.Agent = r.Text()
		case "principal_user_id":
			if r.Null() {
				continue
			}
			if s.Principal = r.Text(); s.Principal == "" {
				r.Fail("is empty; leave it out, or send null, for an autonomous run")
			}
		case "requested_scopes":
			s.Scopes = r.scopes(identity.MaxScopes)
		case "trigger_reason":
			if !r.Null() {
				s.Reason = r.Text()
			}
		case "max_duration_seconds":
			if r.Null() {
				continue
			}
			if s.Seconds = r.integer(); s.Seconds == 0 {
				r.refuseZero()
			}
		case "audience":
			s.Audience = r.appendStrings(nil, identity.MaxApplications)
		case "approval_id":
			if !r.Null() {
				s.Approval = r.Text()
			}
		default:
			r.refuseUnknown(reflect.TypeFor[wire.SessionRequest]())
		}
	}
}

// Validate checks the fields that do not depend on the state.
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
