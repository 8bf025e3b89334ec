package api

import (
	"net/netip"
	"net/url"
	"strings"

	"github.com/deputy-id/deputy/identity"
)

// DemoAccounts are the people who sign in to the demo without a provider.
func DemoAccounts() (accounts []identity.Account) {
	for _, name := range []string{"user", "approver", "admin"} {
		accounts = append(accounts, identity.Account{
			Issuer: identity.DemoProvider, Subject: name, Address: name + "@example.com", Groups: []string{name + "s"},
		})
	}
	return accounts
}

func demoSettings() *identity.SignInSettings {
	return &identity.SignInSettings{Roles: []identity.GroupRoles{
		{Group: "approvers", Roles: []identity.Role{identity.RoleApprover}},
		{Group: "admins", Roles: []identity.Role{identity.RoleAdmin}},
	}}
}

// OffersDemo reports whether the request may use the demo's people. A loopback peer is not enough: a proxy or tunnel on the
// same machine has one, and so does a website that uses DNS rebinding.
func (c *Call) OffersDemo() bool {
	if !c.api.DemoSignIn || c.origin != nil || c.nested { // the original request has passed this check
		return c.api.DemoSignIn
	}
	for name := range c.ctx.Request.Header.All() {
		name := strings.ToLower(string(name))
		if name == "via" || strings.Contains(name, "forwarded") || strings.HasSuffix(name, "-ip") {
			return false
		}
	}
	host := (&url.URL{Host: string(c.ctx.Request.Header.Host())}).Hostname()
	address, _ := netip.ParseAddr(host) // the zero value is not loopback
	return PeerOf(c.ctx).IsLoopback() && (address.IsLoopback() || strings.EqualFold(host, "localhost"))
}

func (c *Call) demoAccount(id string) (*identity.Account, error) {
	if !c.OffersDemo() {
		return nil, identity.Errorf(identity.CodeUnauthenticated, "the demo's people exist only in the demo, for direct requests from the same machine").
			WithHint("sign in with an identity provider or an API token")
	}
	for _, account := range DemoAccounts() {
		if account.Address == id {
			return &account, nil
		}
	}
	return nil, InvalidField("/demo_person", "is unknown; GET /api/v1/sign-in/providers lists the demo's people")
}
