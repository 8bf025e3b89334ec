package api

import (
	"errors"

	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/tokens"
)

// recordsIntrospection reports whether the introspection that the call asks for is one to be recorded.
func (a *API) recordsIntrospection(c *Call) bool {
	switch a.Introspections {
	case IntrospectionsAll:
		return true
	case IntrospectionsNone:
		return false
	}
	return c.Audit.tool != ""
}

// RecordIntrospection records what is about to be said of a token.
func (a *API) RecordIntrospection(c *Call, claims *tokens.Claims, active bool) error {
	if !a.recordsIntrospection(c) {
		c.Audit.Recorded = true
		return nil
	}
	c.Audit.Kind = audit.KindIntrospect
	if claims != nil {
		c.Audit.Claims = claims
	}
	r := a.NewRecord(c)
	c.fillIntrospection(r)
	if active {
		r.Decision, r.Reason = audit.Allowed, ""
	} else if claims != nil && c.Audit.Reason == "" {
		r.Reason = "audience"
	}
	if _, err := a.WriteRecord(c, r); err != nil {
		return err
	}
	c.Audit.Recorded = true
	return nil
}

func (c *Call) fillIntrospection(r *audit.Record) {
	c.Audit.FillClaims(r, c.Audit.Claims)
	r.Decision, r.Outcome = audit.Denied, ""
	if r.Reason == "" {
		r.Reason = c.Audit.Reason
	}
}

// VerifyToken returns the claims of a token, or nil where it is not good, and keeps the reason for the record.
func (a *API) VerifyToken(c *Call, token []byte) (*tokens.Claims, error) {
	c.Audit.Reason, c.Audit.Claims = "", nil
	claims, err := a.Verifier.Verify(token)
	if err == nil {
		return claims, nil
	}
	var refusal *tokens.VerifyError
	if !errors.As(err, &refusal) {
		return nil, err
	}
	// The claims are there where a node's key has signed them: whose token it was belongs into the record.
	c.Audit.Reason, c.Audit.Claims = string(refusal.Reason), refusal.Claims
	return nil, nil
}

// maxTool bounds the name of a tool.
const maxTool = 256

// SetTool takes over the tool for whose call a token is looked at.
func (c *Call) SetTool(tool string) error {
	if len(tool) > maxTool {
		return identity.Errorf(identity.CodeInvalid, "the parameter tool has %d bytes; at most %d are allowed", len(tool), maxTool)
	}
	c.Audit.tool = tool
	return nil
}
