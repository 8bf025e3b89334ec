package identity

import "slices"

// Limits of a link.
const (
	MaxLinkedAddresses     = 8   // a stop visits each
	MaxProviderGroups      = 512 // providers put at most 200 into a token
	MaxProviderGroupLength = 256 // enough for a distinguished name
)

// Account is what an identity provider reports about a person at a sign-in.
type Account struct {
	Issuer  string   `codec:"i"` // the iss claim
	Subject string   `codec:"s"`
	Address string   `codec:"a"`           // the id of the principal: an e-mail address, or the subject
	Groups  []string `codec:"g,omitempty"` // sorted
	// GroupsUnknown is true if the provider's list was incomplete or unreadable. Groups is then empty.
	GroupsUnknown bool `codec:"u,omitempty"`
}

// Is reports whether both are the same account at the same provider.
func (a *Account) Is(other *Account) bool {
	return a.Issuer == other.Issuer && a.Subject == other.Subject
}

// Equal also compares the address and the groups.
func (a *Account) Equal(other *Account) bool {
	return a.Is(other) && SamePerson(a.Address, other.Address) && a.GroupsUnknown == other.GroupsUnknown && slices.Equal(a.Groups, other.Groups)
}

// Link ties principals to one account. Each address of the person has its own principal, and all have the same link.
// A link is replaced, never modified.
type Link struct {
	Account   Account  `codec:"c"`           // as of the latest sign-in
	Addresses []string `codec:"a"`           // as PersonKey returns them, oldest first
	Waiting   *Account `codec:"w,omitempty"` // another account that has claimed one of the addresses
}

func (v *violations) link(l *Link, id string) {
	if len(l.Addresses) > MaxLinkedAddresses || !slices.Contains(l.Addresses, PersonKey(id)) {
		v.add("/link/addresses", "must hold the principal's id, and at most %d entries", MaxLinkedAddresses)
	}
	if len(l.Account.Groups) > MaxProviderGroups || !slices.IsSorted(l.Account.Groups) {
		v.add("/link/groups", "must be sorted, and hold at most %d entries", MaxProviderGroups)
	}
}
