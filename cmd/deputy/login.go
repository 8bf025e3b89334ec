package main

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

// loginWait limits the wait for the user. It exceeds the life of a device code.
const loginWait = 12 * time.Minute

var (
	errLoginDenied  = errors.New("the login was cancelled in the browser")
	errLoginExpired = errors.New("the login was not confirmed in time; run `deputy login` again")
)

type loginFlags struct {
	device, withToken bool
	caFile            string
}

func (a *app) loginCommand() *cobra.Command {
	var f loginFlags
	cmd := &cobra.Command{
		Use: "login", Short: "Sign in to a cluster and save it as a profile",
		Long: `Sign in through your browser; $BROWSER chooses the program. On a machine without a browser, the command shows
a code to type on another device. It saves the addresses and the sign-in as the current profile.`,
		Example: `  deputy login --addr https://deputy.example.com
  deputy login --profile staging --addr https://staging.example.com --ca-file ca.pem
  deputy login --device
  deputy login --with-token < token.txt`,
		Args: exactly(), RunE: a.local(func(ctx context.Context, _ []string) error { return a.login(ctx, f) }),
	}
	cmd.Flags().BoolVar(&f.device, "device", false, "show a code instead of opening a browser")
	cmd.Flags().BoolVar(&f.withToken, "with-token", false, "read an API token from standard input")
	cmd.Flags().StringVar(&f.caFile, "ca-file", "", "PEM file of the nodes' certificate authorities (default the profile's, then the system's)")
	cmd.MarkFlagsMutuallyExclusive("device", "with-token")
	return cmd
}

func (a *app) login(ctx context.Context, f loginFlags) error {
	p, err := a.loginProfile()
	if err == nil && f.caFile != "" {
		p.CAFile, err = filepath.Abs(f.caFile)
	}
	if err != nil {
		return err
	}
	if a.connected, err = p.connect(); err != nil {
		return err
	}
	p.Addresses, p.SignIn = a.connected.Addresses(), !f.withToken
	if f.withToken {
		p.Token, err = a.readAPIToken()
	} else {
		p.Token, err = a.obtainSignIn(ctx, f.device)
	}
	if err != nil {
		return err
	}
	me, err := a.saveLogin(ctx, p)
	if err != nil {
		a.discardSignIn(ctx, p)
		return err
	}
	a.noteOverride(p.Name)
	a.tokenSource = "profile " + p.Name
	return a.print(a.meView(me))
}

// loginProfile returns the profile to create or renew, without a credential. A login never overwrites another cluster's profile.
func (a *app) loginProfile() (*profile, error) {
	saved, err := readProfiles()
	if err != nil {
		return nil, err
	}
	name := a.profileName()
	if !regexp.MustCompile(`^(\w[\w.:@-]{0,252})?$`).MatchString(name) {
		return nil, usagef("%.64q is not a profile name; use letters, digits, dots and hyphens", name)
	}
	addresses, _ := a.givenTarget()
	old := saved.find(cmp.Or(name, saved.Current))
	if len(addresses) == 0 {
		if addresses, err = loginAddresses(old); err != nil {
			return nil, err
		}
	}
	sameCluster := func(p profile) bool { return slices.ContainsFunc(addresses, p.has) }
	if name == "" && (old == nil || !sameCluster(*old)) {
		first, err := client.ParseAddress(addresses[0])
		if err != nil {
			return nil, usagef("%v", err)
		}
		name = strings.NewReplacer("[", "ip6-", "]", "").Replace(first.Host)
		if i := slices.IndexFunc(saved.All, sameCluster); i >= 0 {
			name = saved.All[i].Name
		}
		old = saved.find(name)
	}
	switch {
	case old == nil:
		return &profile{Name: name, Addresses: addresses}, nil
	case !sameCluster(*old):
		return nil, usagef("profile %s is for %s; choose another name with --profile, or delete it first", old.Name, commas(old.Addresses))
	}
	return &profile{Name: old.Name, Addresses: addresses, CAFile: old.CAFile}, nil
}

// loginAddresses returns the addresses for a login that names none. The profile may be nil.
func loginAddresses(p *profile) ([]string, error) {
	if p != nil && len(p.Addresses) > 0 {
		return p.Addresses, nil
	}
	if addresses := splitList(os.Getenv(envAddress)); len(addresses) > 0 {
		return addresses, nil
	}
	dev, err := readDevAccess()
	if dev == nil {
		return []string{defaultAddress}, err
	}
	return []string{dev.Address}, nil
}

func (a *app) readAPIToken() (string, error) {
	if file, ok := a.in.(*os.File); ok && terminalWidth(file) > 0 {
		return "", usagef("a typed token would stay on your screen; use `deputy login --with-token < FILE` or a pipe")
	}
	text, err := a.readFile("-", maxIDToken)
	if err != nil {
		return "", err
	}
	words := strings.Fields(string(text))
	if len(words) != 1 {
		return "", usagef("standard input must contain one API token, as in `deputy login --with-token < FILE`")
	}
	return words[0], nil
}

// obtainSignIn returns the secret of a new sign-in, once the user has confirmed it.
func (a *app) obtainSignIn(ctx context.Context, device bool) (string, error) {
	var metadata *wire.Metadata
	err := a.call(ctx, func(ctx context.Context, c *client.Client) (err error) {
		metadata, err = c.Metadata(ctx)
		return err
	})
	if err != nil {
		return "", err
	}
	if metadata.DeviceEndpoint == "" {
		return "", identity.Errorf(identity.CodeUpgradeUnderWay, "this cluster does not support sign-in yet").
			WithHint("set %s to an API token until an admin has upgraded it and run `deputy cluster finish-upgrade`", envToken)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, loginWait, errLoginExpired)
	defer cancel()
	if browser := browserCommand(); browser != nil && !device {
		secret, err := a.loginByBrowser(ctx, browser, metadata.Issuer)
		if !errors.Is(err, errNoBrowser) {
			return secret, err
		}
		a.note("warning: %v", err)
	}
	return a.loginByDevice(ctx)
}

// saveLogin checks the profile's credential, makes the profile the current one, and ends the sign-in that it replaces.
func (a *app) saveLogin(ctx context.Context, p *profile) (me *wire.Me, err error) {
	written := a.connected.Index()
	if a.connected, err = p.connect(); err != nil {
		return nil, err
	}
	a.connected.Observe(written)
	err = a.call(ctx, func(ctx context.Context, c *client.Client) (err error) {
		me, err = c.Me(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	p.User, p.Expires = me.Name, me.ExpiresAt
	var replaced profile
	err = updateProfiles(func(saved *profiles) error {
		replaced = saved.remove(p.Name)
		saved.All, saved.Current = append(saved.All, *p), p.Name
		return nil
	})
	if err == nil && replaced.Token != p.Token {
		a.discardSignIn(ctx, &replaced)
	}
	return me, err
}
