package fsm

import (
	"slices"

	"github.com/deputy-id/deputy/identity"
)

// A person whose address changes gets one more row, because handles and delegations name the old one. The rows share an
// identity.Link, which peopleIn follows.

// LinkAccount records what a provider has reported, and creates the principal if needed. If the address belongs to another
// account, it only marks this one as waiting. Value: *identity.Principal.
type LinkAccount struct {
	Account identity.Account `codec:"a"`
}

// ResolveLink decides about the waiting account of a principal. Value: *PrincipalChange.
type ResolveLink struct {
	Principal string `codec:"p"`
	Subject   string `codec:"s"`
	Decision  string `codec:"d"`
}

// The decisions of ResolveLink.
const (
	LinkSamePerson = "same-person"
	LinkNewPerson  = "new-person"
	LinkReject     = "reject"
)

// Type implements Body.
func (LinkAccount) Type() Type { return TypeLinkAccount }

// Type implements Body.
func (ResolveLink) Type() Type { return TypeResolveLink }

func (LinkAccount) sealed() {}
func (ResolveLink) sealed() {}

func accountKey(issuer, subject string) string { return issuer + "\x00" + subject }

// AccountHolder returns the principal that is linked to an account, under its latest address.
func (v *View) AccountHolder(issuer, subject string) (*identity.Principal, bool) {
	address, _ := find(treesOf(v).accounts, accountKey(issuer, subject))
	p, ok := v.Principal(address)
	return p, ok && p.Link != nil
}

func (s *state) accountHolder(issuer, subject string) []*principalRow {
	address, _ := find(s.accounts.work, accountKey(issuer, subject))
	if rows := s.people(address); linkOf(rows) != nil {
		return rows
	}
	return nil
}

func (s *state) indexLink(l *identity.Link) {
	if l != nil {
		s.accounts.set(named[string]{accountKey(l.Account.Issuer, l.Account.Subject), l.Account.Address})
	}
}

func (s *state) unindexLink(l *identity.Link) {
	if l != nil {
		s.accounts.delete(named[string]{key: accountKey(l.Account.Issuer, l.Account.Subject)})
	}
}

func linkOf(person []*principalRow) *identity.Link {
	if len(person) == 0 {
		return nil
	}
	return person[0].Link
}

// setLink gives all rows of a person the link, and returns the first.
func (s *state) setLink(person []*principalRow, l identity.Link) (p *identity.Principal) {
	groups := groupsOf(person)
	for _, row := range slices.Backward(person) {
		s.unindexLink(row.Link)
		changed := *row
		if changed.Link = &l; len(l.Addresses) > 1 {
			changed.Groups = groups
		}
		p = s.putPrincipal(&changed)
	}
	s.indexLink(&l)
	return p
}

// groupsOf unites the groups that admins have set.
func groupsOf(person []*principalRow) (groups []string) {
	for _, row := range person {
		groups = append(groups, row.Groups...)
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

func (s *state) linkAccount(b LinkAccount) (*identity.Principal, *identity.Error) {
	a := b.Account
	if a.Issuer == "" || a.Subject == "" || a.Address == "" {
		return nil, invalid("the account lacks its issuer, subject or address")
	}
	holder, addressed := s.accountHolder(a.Issuer, a.Subject), s.people(a.Address)
	if linkOf(addressed) == nil {
		return s.addAddress(a, holder, addressed)
	}
	l := *linkOf(addressed)
	_, trusted := first[identity.TrustedIssuer](s.rows(), tableIssuers, indexURL, l.Account.Issuer)
	switch {
	case l.Account.Is(&a):
		l.Account = a
	case !trusted && l.Account.Issuer != a.Issuer && len(holder) == 0: // the company has changed its provider
		s.endSignIns(EndSignIns{Principal: a.Address})
		l.Account, l.Waiting = a, nil
	default:
		l.Waiting = &a
	}
	return s.setLink(addressed, l), nil
}

// addAddress joins an unlinked address to the account's holder. Either may have no rows yet.
func (s *state) addAddress(a identity.Account, holder, addressed []*principalRow) (*identity.Principal, *identity.Error) {
	var l identity.Link
	if len(holder) > 0 {
		l = *linkOf(holder)
	}
	l.Account, l.Addresses = a, append(slices.Clip(l.Addresses), identity.PersonKey(a.Address))
	if len(l.Addresses) > identity.MaxLinkedAddresses {
		return nil, limitReached("addresses of one person", identity.MaxLinkedAddresses).WithHint("an admin can start over: deputy principal delete %s", holder[0].ID)
	}
	if len(holder) > 0 && len(groupsOf(slices.Concat(addressed, holder))) > identity.MaxGroups {
		return nil, limitReached("groups of one person", identity.MaxGroups).WithHint("an admin must remove groups from %s or %s", a.Address, holder[0].ID)
	}
	if len(addressed) == 0 {
		if err := s.freeForPrincipal(a.Address); err != nil {
			return nil, err
		}
		addressed = []*principalRow{s.newPrincipal(identity.Principal{ID: a.Address})}
	}
	person := slices.Concat(addressed, holder)
	linked := s.setLink(person, l)
	stopped := slices.IndexFunc(person, func(row *principalRow) bool { return row.Status != identity.StatusActive })
	if stopped < 0 || len(holder) == 0 {
		return linked, nil
	}
	change, err := s.setPrincipalStatus(SetPrincipalStatus{ID: a.Address, Status: person[stopped].Status, Reason: "the person is stopped under another address"})
	if err != nil {
		return nil, err
	}
	return change.Principal, nil
}

func (s *state) resolveLink(b ResolveLink) (*PrincipalChange, *identity.Error) {
	person, err := s.person(b.Principal)
	if err != nil {
		return nil, err
	}
	if l := linkOf(person); l == nil || l.Waiting == nil || l.Waiting.Subject != b.Subject {
		return nil, identity.Errorf(identity.CodeConflict, "no account with the subject %.255q waits for %s", b.Subject, person[0].ID).
			WithHint("`deputy principal get %s` shows the waiting account", person[0].ID)
	}
	l := *linkOf(person)
	waiting := *l.Waiting
	l.Waiting = nil
	switch b.Decision {
	case LinkReject:
	case LinkSamePerson:
		if other := s.accountHolder(waiting.Issuer, waiting.Subject); len(other) > 0 {
			return nil, identity.Errorf(identity.CodeConflict, "the waiting account is linked to %s", other[0].ID).
				WithHint("choose %s, or delete that principal first", LinkNewPerson)
		}
		s.endSignIns(EndSignIns{Principal: b.Principal})
		l.Account = waiting
	case LinkNewPerson:
		return s.reassignAddress(person, l, waiting), nil
	default:
		return nil, invalid("the decision %.40q is unknown", b.Decision)
	}
	return &PrincipalChange{Principal: s.setLink(person, l)}, nil
}

// reassignAddress replaces the rows of one address, so that its new owner inherits no access. The former owner keeps their
// other addresses.
func (s *state) reassignAddress(person []*principalRow, l identity.Link, to identity.Account) *PrincipalChange {
	key, done := identity.PersonKey(to.Address), new(PrincipalChange)
	s.endSignIns(EndSignIns{Principal: key})
	if len(l.Addresses) == 1 {
		s.endTokensOf(key)
	}
	var kept []*principalRow
	for _, row := range person {
		if identity.PersonKey(row.ID) == key {
			done.Handles = append(done.Handles, s.removePrincipal(row, "the address now belongs to another person")...)
		} else {
			kept = append(kept, row)
		}
	}
	former := ""
	if len(kept) > 0 {
		former = identity.PersonKey(kept[0].ID)
		l.Addresses = slices.DeleteFunc(slices.Clone(l.Addresses), func(address string) bool { return address == key })
		if identity.PersonKey(l.Account.Address) == key {
			l.Account.Address = kept[0].ID
		}
		s.setLink(kept, l)
	}
	for _, t := range list[identity.APIToken](s.rows(), tableAPITokens, "", maxRows) {
		if t.Person == key {
			moved := *t
			moved.Person = former
			s.put(tableAPITokens, &moved)
			s.secrets.set(&moved)
		}
	}
	s.forgetStop(principalPrefix + key)
	done.Principal = s.putPrincipal(s.newPrincipal(identity.Principal{ID: to.Address}))
	if linked, err := s.linkAccount(LinkAccount{to}); err == nil { // otherwise the next sign-in reports the limit
		done.Principal = linked
	}
	return done
}
