package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/identity"
)

func (a *app) logoutCommand() *cobra.Command {
	return &cobra.Command{
		Use: "logout", Short: "End a profile's sign-in",
		Long: `End a profile's sign-in in the cluster, and remove it from this machine. The profile keeps its addresses.
A saved API token is only removed; revoke it with 'deputy api-token delete'.`,
		Example: "  deputy logout\n  deputy logout --profile staging",
		Args:    exactly(), RunE: a.local(a.logout),
	}
}

func (a *app) logout(ctx context.Context, _ []string) error {
	p, err := a.selectedProfile()
	if err != nil {
		return err
	}
	addresses, token := a.givenTarget()
	if token != "" {
		a.note("warning: commands keep using %s until you unset it", envToken)
	}
	if p == nil {
		return errors.New("there is no current profile to sign out of; see `deputy profile list`")
	}
	if !p.covers(addresses) {
		return usagef("profile %s is not for %s; choose a profile with --profile", p.Name, commas(addresses))
	}
	if err := a.endSignIn(ctx, p); err != nil {
		a.note("Try again later, or remove the sign-in from this machine with `deputy profile delete %s`.", p.Name)
		return fmt.Errorf("you may still be signed in: %w", err)
	}
	err = updateProfiles(func(saved *profiles) error {
		if now := saved.find(p.Name); now != nil && now.Token == p.Token { // another terminal may have signed in since
			now.savedCredential = savedCredential{}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if p.Token != "" && !p.SignIn {
		a.note("The API token remains valid. Revoke it with `deputy api-token delete`.")
	}
	return a.printProfileName("Signed out of", p.Name)
}

// endSignIn ends the profile's sign-in in its cluster, if it still has one.
func (a *app) endSignIn(ctx context.Context, p *profile) error {
	if !p.SignIn {
		return nil
	}
	c, err := p.connect()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	if _, err := c.SignOut(ctx); identity.CodeOf(err) != identity.CodeUnauthenticated {
		return late(ctx, err, a.timeout)
	}
	return nil
}

// discardSignIn ends a sign-in that is not saved. A failure is only a warning, because the cluster may no longer exist.
func (a *app) discardSignIn(ctx context.Context, p *profile) {
	if err := a.endSignIn(ctx, p); err != nil {
		a.note("warning: the discarded sign-in may stay valid until it expires: %s", shareable(err.Error()))
	}
}
