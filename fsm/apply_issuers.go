package fsm

import "github.com/deputy-id/deputy/identity"

func (s *state) trustIssuer(b TrustIssuer) (*identity.TrustedIssuer, *identity.Error) {
	t := b.Issuer
	if t.ID == "" || t.Issuer == "" {
		return nil, invalid("the trusted issuer lacks its id or URL")
	}
	if _, ok := first[identity.TrustedIssuer](s.rows(), tableIssuers, indexID, t.ID); ok {
		return nil, alreadyExists("trusted issuer", t.ID)
	}
	if other, ok := first[identity.TrustedIssuer](s.rows(), tableIssuers, indexURL, t.Issuer); ok {
		return nil, identity.Errorf(identity.CodeAlreadyExists, "issuer %.300q is trusted already, as %s", t.Issuer, other.ID).
			WithHint("to change what is taken from it, remove that one first")
	}
	if len(list[identity.TrustedIssuer](s.rows(), tableIssuers, "", maxRows)) >= identity.MaxIssuers {
		return nil, limitReached("trusted issuers", identity.MaxIssuers)
	}
	if s.format >= 2 && bySubject(&t) && count(s.rows(), tableIssuers, bySubject) > 0 {
		return nil, secondSubjectIssuer()
	}
	t.Created, t.By, t.Revision = s.stamp(t.Created), s.maker(), s.index
	s.put(tableIssuers, &t)
	return &t, nil
}

func (s *state) distrustIssuer(b DistrustIssuer) (*identity.TrustedIssuer, *identity.Error) {
	t, ok := first[identity.TrustedIssuer](s.rows(), tableIssuers, indexID, b.ID)
	if !ok {
		return nil, notFound("trusted issuer", b.ID)
	}
	if err := unchangedSince(b.IfRevision, t.Revision, "trusted issuer", t.ID); err != nil {
		return nil, err
	}
	s.remove(tableIssuers, t)
	s.endProviderSignIns(t.ID)
	return t, nil
}

func bySubject(t *identity.TrustedIssuer) bool { return t.Principal == identity.ClaimSubject }

func secondSubjectIssuer() *identity.Error {
	return identity.Errorf(identity.CodeConflict, "another issuer names people by sub, and two issuers can give different people the same sub").
		WithHint("name this issuer's people by email, or remove the other issuer")
}

// ConfigureSignIn replaces the sign-in settings of an issuer. Nil ends its sign-ins. Value: *identity.TrustedIssuer.
type ConfigureSignIn struct {
	Issuer     string                   `codec:"i"`
	Settings   *identity.SignInSettings `codec:"s,omitempty"`
	IfRevision uint64                   `codec:"ir,omitempty"`
}

// Type implements Body.
func (ConfigureSignIn) Type() Type { return TypeConfigureSignIn }

func (ConfigureSignIn) sealed() {}

func (s *state) configureSignIn(b ConfigureSignIn) (*identity.TrustedIssuer, *identity.Error) {
	t, ok := first[identity.TrustedIssuer](s.rows(), tableIssuers, indexID, b.Issuer)
	if !ok {
		return nil, notFound("trusted issuer", b.Issuer)
	}
	if err := unchangedSince(b.IfRevision, t.Revision, "trusted issuer", t.ID); err != nil {
		return nil, err
	}
	if b.Settings != nil && bySubject(t) && count(s.rows(), tableIssuers, bySubject) > 1 { // format 1 allowed several
		return nil, secondSubjectIssuer()
	}
	return s.putSignInSettings(*t, b.Settings), nil
}

func (s *state) putSignInSettings(t identity.TrustedIssuer, settings *identity.SignInSettings) *identity.TrustedIssuer {
	t.SignIn, t.Revision = settings, s.index
	s.put(tableIssuers, &t)
	if settings == nil {
		s.endProviderSignIns(t.ID)
	}
	return &t
}
