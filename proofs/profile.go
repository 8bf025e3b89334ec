package proofs

import (
	"encoding/json"
	"slices"
	"strings"
	"unicode"

	"github.com/deputy-id/deputy/identity"
)

// Profile holds a provider's claims about a person, from a verified ID token or from the userinfo endpoint.
type Profile map[string]any

// Profile returns all claims of the token.
func (t *IDToken) Profile() (Profile, error) { return ParseProfile([]byte(t.payload), t.Subject) }

// ParseProfile reads claims that must be about the subject (OpenID Connect Core section 5.3.2). Errors are *Error.
func ParseProfile(text []byte, subject string) (p Profile, _ error) {
	if json.Unmarshal(text, &p) != nil {
		return nil, malformed("the claims are not a JSON object")
	}
	if p["sub"] != subject {
		return nil, refuse(ReasonSubject, `"sub" differs between userinfo and the ID token`)
	}
	return p, nil
}

// VerifiedEmail is like IDToken.VerifiedEmail.
func (p Profile) VerifiedEmail() (string, error) {
	email, _ := p["email"].(string)
	t := IDToken{Email: email, EmailVerified: p["email_verified"] == true || p["email_verified"] == "true"}
	return t.VerifiedEmail()
}

// GroupsState describes a claim that lists groups.
type GroupsState uint8

// Most providers omit the claim for a person without groups.
const (
	GroupsAbsent GroupsState = iota
	GroupsListed
	GroupsUnknown // the list is elsewhere, too long, or unreadable
)

// Groups returns the sorted groups in a claim.
func (p Profile) Groups(claim string) (groups []string, _ GroupsState) {
	// Entra ID replaces a long list with one of these markers.
	if elsewhere, _ := p["_claim_names"].(map[string]any); elsewhere[claim] != nil || claim == "groups" && p["hasgroups"] == true {
		return nil, GroupsUnknown
	}
	if p[claim] == nil {
		return nil, GroupsAbsent
	}
	values, ok := p[claim].([]any)
	if !ok {
		values = []any{p[claim]} // AD FS sends a single group as a string
	}
	for _, value := range values {
		group, _ := value.(string)
		if group == "" || len(group) > identity.MaxProviderGroupLength || strings.ContainsFunc(group, unicode.IsControl) ||
			len(groups) == identity.MaxProviderGroups {
			return nil, GroupsUnknown
		}
		groups = append(groups, group)
	}
	slices.Sort(groups)
	return slices.Compact(groups), GroupsListed
}
