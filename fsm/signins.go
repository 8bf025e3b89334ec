package fsm

import (
	"cmp"
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/deputy-id/deputy/identity"
)

const (
	// MaxSignIns bounds the table. Each new sign-in and each purge walks it, which takes a few milliseconds at this size.
	MaxSignIns = 50_000

	tableSignIns = "sign-ins"
	indexOwner   = "owner"
)

// StartSignIn adds a sign-in for exactly one of From, Token and Provider. It ends the owner's oldest one beyond
// identity.MaxSignInsPerPerson. Value: nil.
type StartSignIn struct {
	ID    string `codec:"i"`
	Hash  []byte `codec:"h"`
	Label string `codec:"l,omitempty"`

	From     string `codec:"f,omitempty"` // a sign-in, whose owner and time limits the new one inherits
	Token    string `codec:"t,omitempty"` // an API token
	Provider string `codec:"v,omitempty"`
	Subject  string `codec:"s,omitempty"` // of an account that LinkAccount has linked
}

// EndSignIns ends one sign-in, or all of a person. Sessions that they started continue. Value: nil.
type EndSignIns struct {
	ID        string `codec:"i,omitempty"`
	Principal string `codec:"p,omitempty"`
}

// Type implements Body.
func (StartSignIn) Type() Type { return TypeStartSignIn }

// Type implements Body.
func (EndSignIns) Type() Type { return TypeEndSignIns }

func (StartSignIn) sealed() {}
func (EndSignIns) sealed()  {}

func signInTable() transientTable {
	t := transient(tableSignIns, sectionSignIns, func(in *identity.SignIn) string { return in.ID },
		func(in *identity.SignIn) identity.Instant { return in.Expires })
	t.schema.Indexes[indexHash] = index(indexHash, func(in *identity.SignIn) string { return string(in.Hash) })
	t.schema.Indexes[indexOwner] = index(indexOwner, func(in *identity.SignIn) string { return ownerKey(in.Principal, in.Token) + in.ID })
	return t
}

func ownerKey(principal, token string) string { return principal + "\x00" + token + "\x00" }

func signInsOf(rows *memdb.Txn, principal, token string) (found []*identity.SignIn) {
	all, err := rows.LowerBound(tableSignIns, indexOwner, ownerKey(principal, token))
	must(err)
	for {
		in, ok := all.Next().(*identity.SignIn)
		if !ok || in.Principal != principal || in.Token != token {
			return found
		}
		found = append(found, in)
	}
}

// signInsOfPerson returns the oldest first.
func signInsOfPerson(rows *memdb.Txn, person []*principalRow) (found []*identity.SignIn) {
	for _, p := range person {
		found = append(found, signInsOf(rows, p.ID, "")...)
	}
	slices.SortFunc(found, func(a, b *identity.SignIn) int { return cmp.Compare(a.ID, b.ID) })
	return found
}

// SignIn returns a sign-in, which may have expired.
func (v *View) SignIn(id string) (*identity.SignIn, bool) {
	return first[identity.SignIn](v.small, tableSignIns, indexID, id)
}

// SignInByHash returns the sign-in whose secret has that SHA-256. It may have expired.
func (v *View) SignInByHash(hash [32]byte) (*identity.SignIn, bool) {
	return first[identity.SignIn](v.small, tableSignIns, indexHash, string(hash[:]))
}

// SignIns lists a person's unexpired sign-ins, oldest first.
func (v *View) SignIns(principal string, now identity.Instant) []*identity.SignIn {
	all := signInsOfPerson(v.small, peopleIn(v.principalsByID, principal))
	return slices.DeleteFunc(all, func(in *identity.SignIn) bool { return in.Expires <= now })
}

// signIn returns a valid sign-in. It needs no generation, because every stop removes the rows.
func (s *state) signIn(id string) (*identity.SignIn, bool) {
	in, ok := first[identity.SignIn](s.rows(), tableSignIns, indexID, id)
	return in, ok && s.time < in.Expires
}

// SignInEnded refuses a sign-in that is not valid.
func SignInEnded() *identity.Error {
	return identity.Errorf(identity.CodeUnauthenticated, "the sign-in is unknown, ended or expired").
		WithHint("sign in again; on the command line, run `deputy login`")
}

func (s *state) startSignIn(b StartSignIn) *identity.Error {
	if b.ID == "" || len(b.Hash) == 0 {
		return invalid("the sign-in lacks its id or hash")
	}
	_, sameID := first[identity.SignIn](s.rows(), tableSignIns, indexID, b.ID)
	if _, sameSecret := first[identity.SignIn](s.rows(), tableSignIns, indexHash, string(b.Hash)); sameID || sameSecret {
		return alreadyExists("sign-in", b.ID)
	}
	in, err := s.draftSignIn(b)
	if err != nil {
		return err
	}
	in.ID, in.Hash, in.Label, in.Created = b.ID, b.Hash, b.Label, s.time

	own := append(signInsOfPerson(s.rows(), s.people(in.Principal)), signInsOf(s.rows(), "", in.Token)...)
	if len(own) >= identity.MaxSignInsPerPerson {
		own = slices.DeleteFunc(own, func(other *identity.SignIn) bool { return other.ID == b.From })
		s.dropSignIns(own[:1])
	} else if len(s.allSignIns()) >= MaxSignIns && in.Token == "" { // a full table must not lock the root token out
		return limitReached("sign-ins", MaxSignIns).WithHint("try again later, or sign in with an API token")
	}
	s.put(tableSignIns, &in)
	return nil
}

// draftSignIn finds the owner and the time limits.
func (s *state) draftSignIn(b StartSignIn) (in identity.SignIn, _ *identity.Error) {
	switch {
	case b.From != "":
		parent, ok := s.signIn(b.From)
		if !ok {
			return in, SignInEnded()
		}
		return *parent, nil
	case b.Token != "":
		t, ok := first[identity.APIToken](s.rows(), tableAPITokens, indexID, b.Token)
		if !ok {
			return in, notFound("API token", b.Token)
		}
		end := min(after(s.time, identity.PrivilegedLifetime), cmp.Or(t.Expires, endOfTime))
		return identity.SignIn{Token: t.ID, Authenticated: s.time, Expires: end}, nil
	}
	issuer := identity.DemoProvider
	if b.Provider != identity.DemoProvider {
		trusted, ok := first[identity.TrustedIssuer](s.rows(), tableIssuers, indexID, b.Provider)
		if !ok || trusted.SignIn == nil {
			return in, notFound("sign-in provider", b.Provider)
		}
		issuer = trusted.Issuer
	}
	person := s.accountHolder(issuer, b.Subject)
	if len(person) == 0 {
		return in, notFound("principal with the subject", b.Subject)
	}
	in = identity.SignIn{Principal: person[0].ID, Provider: b.Provider, Authenticated: s.time, Expires: after(s.time, identity.SignInLifetime)}
	return in, allActive(person)
}

func (s *state) endSignIns(b EndSignIns) {
	if in, ok := first[identity.SignIn](s.rows(), tableSignIns, indexID, b.ID); ok {
		s.remove(tableSignIns, in)
	}
	s.dropSignIns(signInsOfPerson(s.rows(), s.people(b.Principal)))
}

func (s *state) endProviderSignIns(provider string) {
	s.dropSignIns(slices.DeleteFunc(s.allSignIns(), func(in *identity.SignIn) bool { return in.Provider != provider }))
}

func (s *state) allSignIns() []*identity.SignIn {
	return list[identity.SignIn](s.rows(), tableSignIns, "", maxRows)
}

func (s *state) dropSignIns(ended []*identity.SignIn) {
	for _, in := range ended {
		s.remove(tableSignIns, in)
	}
}
