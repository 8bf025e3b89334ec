package fsm

import (
	"time"

	"github.com/deputy-id/deputy/identity"
)

const (
	// MaxLogins bounds the logins of the last quarter of an hour. Each decision counts them.
	MaxLogins = 10_000
	// MaxLoginsPerOwner keeps one user from filling the table.
	MaxLoginsPerOwner = 32
	// LoginWindow is the time to collect an allowed login. It starts again at the redemption, for a lost response.
	LoginWindow = 2 * time.Minute

	// keepLogin exceeds the life of a user code, so that no code is decided twice.
	keepLogin = 15 * time.Minute

	tableLogins = "logins"
)

// Login is a user's decision to give the command line a sign-in. An undecided login has no row.
type Login struct {
	ID      string           `codec:"i"` // a user code, or the hash of a code and its PKCE challenge
	From    string           `codec:"f"` // id of the browser's sign-in
	Owner   string           `codec:"o"` // its principal or API token
	Allowed bool             `codec:"a,omitempty"`
	Salt    string           `codec:"s,omitempty"` // with the command line's proof, it yields the new secret
	SignIn  string           `codec:"n,omitempty"` // id of the new sign-in, once it is redeemed
	Expires identity.Instant `codec:"e"`
}

func (l *Login) purgeAt() identity.Instant { return after(l.Expires, keepLogin-LoginWindow) }

// DecideLogin records the decision of a sign-in. The owner may repeat it. Value: nil.
type DecideLogin struct {
	ID    string `codec:"i"`
	From  string `codec:"f"`
	Allow bool   `codec:"a,omitempty"`
	Salt  string `codec:"s,omitempty"`
}

// RedeemLogin starts the sign-in of an allowed login. A repetition changes nothing. Value: nil.
type RedeemLogin struct {
	ID     string `codec:"i"`
	SignIn string `codec:"n"`
	Hash   []byte `codec:"h"`
}

// Type implements Body.
func (DecideLogin) Type() Type { return TypeDecideLogin }

// Type implements Body.
func (RedeemLogin) Type() Type { return TypeRedeemLogin }

func (DecideLogin) sealed() {}
func (RedeemLogin) sealed() {}

// Login returns a decided login, which may have expired.
func (v *View) Login(id string) (*Login, bool) {
	return first[Login](v.small, tableLogins, indexID, id)
}

func (s *state) decideLogin(b DecideLogin) *identity.Error {
	if b.ID == "" {
		return invalid("the login lacks its id")
	}
	from, ok := s.signIn(b.From)
	if !ok {
		return SignInEnded()
	}
	login := &Login{ID: b.ID, From: b.From, Owner: from.Principal + from.Token, Allowed: b.Allow, Salt: b.Salt, Expires: after(s.time, LoginWindow)}
	if known, ok := first[Login](s.rows(), tableLogins, indexID, b.ID); ok {
		if known.Owner == login.Owner && known.Allowed == b.Allow && s.time < known.Expires {
			return nil
		}
		return identity.Errorf(identity.CodeConflict, "this code was already used").WithHint("run deputy login again for a new one")
	}
	all := 0
	own := count(s.rows(), tableLogins, func(l *Login) bool {
		all++
		return l.Owner == login.Owner
	})
	const hint = "try again in a quarter of an hour"
	switch {
	case own >= MaxLoginsPerOwner:
		return limitReached("recent logins of one user", MaxLoginsPerOwner).WithHint(hint)
	case all >= MaxLogins:
		return limitReached("recent logins", MaxLogins).WithHint(hint)
	}
	s.put(tableLogins, login)
	return nil
}

func (s *state) redeemLogin(b RedeemLogin) *identity.Error {
	login, ok := first[Login](s.rows(), tableLogins, indexID, b.ID)
	if !ok || !login.Allowed || s.time >= login.Expires {
		return identity.Errorf(identity.CodeRevoked, "the login was not allowed, or has expired").WithHint("run `deputy login` again")
	}
	if login.SignIn != "" {
		return nil
	}
	if err := s.startSignIn(StartSignIn{ID: b.SignIn, Hash: b.Hash, Label: "command line", From: login.From}); err != nil {
		return err
	}
	redeemed := *login
	redeemed.SignIn, redeemed.Expires = b.SignIn, after(s.time, LoginWindow)
	s.put(tableLogins, &redeemed)
	return nil
}
