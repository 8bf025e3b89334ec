package api

import (
	"errors"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// problem is how one code looks on the wire.
type problem struct {
	Status int
	Title  string
	OAuth  string // RFC 6749 section 5.2, RFC 8707 section 2 and RFC 6750 section 3.1
}

// Problems is the one map from the domain's codes to the surface. Every code of identity is in it; a test
// holds the two together.
var Problems = map[identity.Code]problem{
	identity.CodeInvalid:             {400, "The request is malformed", "invalid_request"},
	identity.CodeValidation:          {400, "A field breaks its bound", "invalid_request"},
	identity.CodeUnauthenticated:     {401, "Authentication is required", "invalid_client"},
	identity.CodeForbidden:           {403, "The caller lacks the role", "access_denied"},
	identity.CodeNotFound:            {404, "Not found", "invalid_request"},
	identity.CodeAlreadyExists:       {409, "It exists already", "invalid_request"},
	identity.CodeConflict:            {409, "The object is not in the state that this needs", "invalid_request"},
	identity.CodePrecondition:        {412, "The object has changed since it was read", "invalid_request"},
	identity.CodeIdempotencyMismatch: {422, "The idempotency key was used for another request", "invalid_request"},
	identity.CodeStaleIndex:          {412, "This node has not reached the index asked for", "temporarily_unavailable"},
	identity.CodeRequestTimeout:      {408, "The request took too long to arrive", "invalid_request"},
	identity.CodeTooLarge:            {413, "The request is too large", "invalid_request"},
	identity.CodeHeadersTooLarge:     {431, "The request's headers are too large", "invalid_request"},
	identity.CodeMethodNotAllowed:    {405, "The path has no such method", "invalid_request"},
	identity.CodeUnsupportedMedia:    {415, "The media type is not supported", "invalid_request"},
	identity.CodeRateLimited:         {429, "Too many requests", "temporarily_unavailable"},
	identity.CodeLimitReached:        {409, "A limit is reached", "invalid_request"},
	identity.CodeNoLeader:            {503, "The cluster has no leader right now", "temporarily_unavailable"},
	identity.CodeNotLeader:           {421, "Only the leader does this", "invalid_request"},
	identity.CodeNotFresh:            {503, "This node has no valid lease right now", "temporarily_unavailable"},
	identity.CodeOutcomeUnknown:      {503, "It is not known whether the write was made", "temporarily_unavailable"},
	identity.CodeOverloaded:          {503, "The cluster is overloaded", "temporarily_unavailable"},
	identity.CodeDraining:            {503, "This node is draining", "temporarily_unavailable"},
	identity.CodeMintingClosed:       {503, "The cluster mints no tokens for now", "temporarily_unavailable"},
	identity.CodeAuditUnavailable:    {503, "The audit log can't be written", "temporarily_unavailable"},
	identity.CodeDiskFull:            {503, "The disk reserve is reached", "temporarily_unavailable"},
	identity.CodeUpgradeUnderWay:     {503, "The cluster is being upgraded", "temporarily_unavailable"},
	identity.CodeInternal:            {500, "Internal error", "server_error"},

	identity.CodeScopeNotAllowed:        {403, "A scope is not allowed", "invalid_scope"},
	identity.CodeAgentSuspended:         {403, "The agent is suspended", "unauthorized_client"},
	identity.CodeAgentDeactivated:       {403, "The agent is deactivated", "unauthorized_client"},
	identity.CodePrincipalSuspended:     {403, "The principal is suspended", "invalid_grant"},
	identity.CodeDelegationMissing:      {403, "No delegation covers this", "invalid_grant"},
	identity.CodeDelegationExpired:      {403, "The delegation has expired", "invalid_grant"},
	identity.CodeDelegationWithdrawn:    {403, "The delegation was withdrawn", "invalid_grant"},
	identity.CodeConsentWithdrawn:       {403, "The principal withdrew consent", "invalid_grant"},
	identity.CodeApplicationNotAssigned: {403, "The agent is not assigned to the application", "invalid_target"},
	identity.CodeUnknownAudience:        {403, "No such audience", "invalid_target"},
	identity.CodeChainTooLong:           {403, "The chain of agents is too long", "invalid_grant"},
	identity.CodeChainCycle:             {403, "The chain of agents has a cycle", "invalid_grant"},
	identity.CodePolicyDenied:           {403, "A policy forbids this", "access_denied"},
	identity.CodeArgumentInvalid:        {403, "An argument does not match its declaration", "access_denied"},
	identity.CodeApprovalRequired:       {403, "A human has to approve this", "access_denied"},
	identity.CodeApprovalDenied:         {403, "A human has denied this", "access_denied"},
	identity.CodeRevoked:                {403, "It was revoked", "invalid_grant"},

	identity.CodeProofInvalid:    {400, "The DPoP proof is not good", "invalid_dpop_proof"},
	identity.CodeProofNonce:      {400, "The DPoP proof needs a nonce of this node", "use_dpop_nonce"},
	identity.CodeSubjectInvalid:  {400, "The subject or actor token is not good", "invalid_request"},
	identity.CodeKeysUnavailable: {503, "Keys that are published elsewhere can't be had right now", "temporarily_unavailable"},

	identity.CodeProviderUnavailable: {503, "The identity provider is unavailable", "temporarily_unavailable"},
	identity.CodeAccountWaiting:      {403, "The address belongs to another account", "invalid_grant"},

	identity.CodeJoinTokenInvalid: {403, "The join token is not valid", "access_denied"},
	identity.CodeJoinTokenExpired: {403, "The join token has expired", "access_denied"},
	identity.CodeJoinTokenUsed:    {403, "The join token was used", "access_denied"},
	identity.CodeQuorumAtRisk:     {409, "The cluster would lose its quorum", "access_denied"},
	identity.CodeMemberRemoved:    {409, "The member was removed", "access_denied"},
}

// AsError finds the one typed error in err. Anything else is internal: its text goes to the log and the
// caller hears only that something broke. What it returns may be shown: see identity.Redact.
func AsError(err error) *identity.Error {
	var e *identity.Error
	if errors.As(err, &e) {
		if _, known := Problems[e.Code]; known && e.Code != identity.CodeInternal {
			return e.Redacted()
		}
	}
	return identity.Errorf(identity.CodeInternal, "something broke inside this node; its log has the request id").WithCause(err)
}

// fail answers with err, as a problem document or, where the route speaks OAuth, as RFC 6749 has it.
func (a *API) fail(c *Call, err error) {
	e := AsError(err)
	v := Problems[e.Code]
	a.metrics.refused(e.Code)
	if e.Code == identity.CodeInternal {
		a.Logger.Error("request broke", "request", string(c.id), "route", c.route.pattern(), "error", err)
	}
	response := &c.ctx.Response
	resetForError(response)
	c.showIndex()
	c.showID()
	if c.origin != nil {
		c.origin.reply.code = e.Code
	}
	switch {
	case e.Code != identity.CodeUnauthenticated:
	case c.provesInForm():
		v.Status = fasthttp.StatusBadRequest
	case len(response.Header.Peek(fasthttp.HeaderWWWAuthenticate)) == 0:
		response.Header.Set(fasthttp.HeaderWWWAuthenticate, c.route.challenge(c))
	}
	response.SetStatusCode(v.Status)
	if v.Status == fasthttp.StatusServiceUnavailable {
		response.Header.Set(fasthttp.HeaderRetryAfter, "1")
	}
	if c.speaksOAuth() {
		a.failOAuth(c, err, e, v)
		return
	}
	problem := wire.Problem{
		Type: wire.ProblemType + string(e.Code), Title: v.Title, Status: v.Status,
		Detail: e.Message, Instance: string(c.id), Hint: e.Hint, Errors: e.Fields,
		PolicyID: e.Policy, ApprovalID: e.Approval, ApprovalURL: c.ApprovalPage(e.Approval),
	}
	response.Header.SetContentType(wire.ContentTypeProblem)
	response.Header.Set(fasthttp.HeaderCacheControl, "no-store")
	response.SetBodyRaw(EncodeJSON(problem))
}

func (a *API) failOAuth(c *Call, err error, e *identity.Error, v problem) {
	name := v.OAuth
	var refusal *OAuthRefusal
	if errors.As(err, &refusal) {
		name = refusal.name
	}
	status := v.Status
	// RFC 6749 section 5.2: every refusal of a grant is a 400; only a failed client authentication is a 401.
	if c.route.Kind == KindOAuth && (status == fasthttp.StatusForbidden || status == fasthttp.StatusConflict || status == fasthttp.StatusNotFound) {
		status = fasthttp.StatusBadRequest
	}
	description := e.Error()
	if e.Approval != "" && !strings.Contains(description+e.Hint, e.Approval) {
		description += " (" + e.Approval + ")"
	}
	if e.Hint != "" {
		description += "; " + e.Hint
	}
	response := &c.ctx.Response
	NoStore(response, status)
	response.SetBodyRaw(EncodeJSON(wire.OAuthError{Error: name, Description: OAuthText(description), ApprovalID: e.Approval, ApprovalURL: c.ApprovalPage(e.Approval)}))
}

// OAuthText holds a description to the characters of RFC 6749 section 5.2: visible ASCII and space, without
// '"' and '\'.
func OAuthText(text string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '"':
			return '\''
		case r == '\\' || r < ' ' || r > '~':
			return '?'
		}
		return r
	}, text)
}

// resetForError discards a response, except for the headers that also belong to an error.
func resetForError(r *fasthttp.Response) {
	var kept []header
	for _, name := range []string{
		fasthttp.HeaderWWWAuthenticate, fasthttp.HeaderAllow, fasthttp.HeaderAcceptEncoding, fasthttp.HeaderRetryAfter,
		wire.HeaderRateLimit, wire.HeaderRateRemaining, wire.HeaderRateReset, wire.HeaderDPoPNonce,
	} {
		if value := r.Header.Peek(name); len(value) > 0 {
			kept = append(kept, header{name, string(value)})
		}
	}
	r.Reset()
	for _, h := range kept {
		r.Header.Set(h.name, h.value)
	}
}

// Errors that several handlers share.

func NotFound(kind, id string) *identity.Error {
	return identity.Errorf(identity.CodeNotFound, "there is no %s %q", kind, id)
}

func InvalidParameter(name, format string, args ...any) *identity.Error {
	e := identity.Errorf(identity.CodeInvalid, "the parameter "+name+" "+format, args...)
	return e
}

func InvalidField(pointer, format string, args ...any) *identity.Error {
	e := identity.Errorf(identity.CodeInvalid, "the request body is not as it should be")
	e.Fields = []identity.FieldError{{Pointer: pointer, Detail: identity.Errorf(identity.CodeInvalid, format, args...).Message}}
	return e
}

func tooLarge(limit int) *identity.Error {
	return identity.Errorf(identity.CodeTooLarge, "the request body is larger than %s bytes", strconv.Itoa(limit))
}
