package main

import (
	"cmp"
	"os"
	"strings"

	"github.com/deputy-id/deputy/client"
)

// clientOptions chooses the cluster and the credential. The order is: flags, the environment, a running dev server, the
// current profile. A stored credential goes only to the addresses that it was stored with.
func (a *app) clientOptions() (o client.Options, err error) {
	addresses, token := a.givenTarget()
	a.tokenSource = envToken
	named := a.profileName() != ""
	if !named && (len(addresses) == 0 || token == "") {
		dev, err := readDevAccess()
		if err != nil {
			return o, err
		}
		if len(addresses) == 0 && dev != nil {
			addresses = []string{dev.Address}
		}
		if token == "" && dev != nil && len(addresses) == 1 && sameAddress(addresses[0], dev.Address) {
			token, a.tokenSource = dev.Token, "the dev server"
		}
	}
	if named || token == "" {
		p, err := a.selectedProfile()
		if err != nil {
			return o, err
		}
		if p != nil && p.covers(addresses) {
			if o, err = p.options(); err != nil {
				return o, err
			}
			if token == "" {
				a.activeProfile, a.tokenSource = p, "profile "+p.Name
			}
		}
	}
	if len(addresses) > 0 {
		o.Addresses = addresses
	} else if len(o.Addresses) == 0 {
		o.Addresses = []string{defaultAddress}
	}
	o.Token, o.UserAgent = strings.TrimSpace(cmp.Or(token, o.Token)), "deputy/"+version()
	o.Warned = func(text string) { a.note("warning: %s", text) }
	a.anonymous = o.Token == ""
	return o, nil
}

// givenTarget reads the flags and the environment. --profile overrides the environment, which may name another cluster.
func (a *app) givenTarget() (addresses []string, token string) {
	if a.profile != "" {
		return splitList(a.address), ""
	}
	return splitList(cmp.Or(a.address, os.Getenv(envAddress))), os.Getenv(envToken)
}

func (a *app) profileName() string { return cmp.Or(a.profile, os.Getenv(envProfile)) }

// selectedProfile returns the named profile, or else the current one, or nil.
func (a *app) selectedProfile() (*profile, error) {
	saved, err := readProfiles()
	if err != nil {
		return nil, err
	}
	name := a.profileName()
	p := saved.find(cmp.Or(name, saved.Current))
	if p == nil && name != "" {
		return nil, unknownProfile(name)
	}
	return p, nil
}

// loginHint returns the next step after a 401, or "" if the node's hint is better.
func (a *app) loginHint() string {
	switch {
	case a.activeProfile != nil:
		return "sign in again with `deputy login --profile " + a.activeProfile.Name + "`"
	case a.anonymous:
		return "set " + envToken + " to an API token, or run `deputy login`"
	}
	return ""
}

// noteOverride warns if commands without flags would not use the current profile.
func (a *app) noteOverride(name string) {
	plain := &app{}
	if _, err := plain.clientOptions(); err != nil || plain.activeProfile != nil && plain.activeProfile.Name == name {
		return
	}
	cause := "your running dev server"
	for _, variable := range []string{envProfile, envAddress, envToken} {
		if os.Getenv(variable) != "" {
			cause = variable
		}
	}
	a.note("warning: %s overrides this profile, unless you pass --profile %s", cause, name)
}

func sameAddress(one, other string) bool {
	a, errA := client.ParseAddress(one)
	b, errB := client.ParseAddress(other)
	return errA == nil && errB == nil && *a == *b
}
