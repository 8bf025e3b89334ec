package main

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"
)

func (a *app) profileCommand() *cobra.Command {
	item := func(verb, short string, run func(context.Context, []string) error) *cobra.Command {
		return &cobra.Command{
			Use: verb + " NAME", Short: short, Example: "  deputy profile " + verb + " staging",
			Args: exactly("the profile (NAME)"), ValidArgsFunction: completeProfiles, RunE: a.local(run),
		}
	}
	return group(&cobra.Command{Use: "profile", Aliases: []string{"profiles"}, Short: "Switch between the clusters that 'deputy login' has saved"},
		&cobra.Command{Use: "list", Short: "List profiles without their secrets", Example: "  deputy profile list", Args: exactly(), RunE: a.local(a.listProfiles)},
		item("use", "Make a profile the current one", a.useProfile),
		item("delete", "Delete a profile and end its sign-in", a.deleteProfile),
	)
}

type listedProfile struct {
	profile
	Current bool `json:"current"`
}

func (a *app) listProfiles(context.Context, []string) error {
	saved, err := readProfiles()
	if err != nil {
		return err
	}
	listed := []listedProfile{}
	for _, p := range saved.All {
		p.Token = ""
		listed = append(listed, listedProfile{p, p.Name == saved.Current})
	}
	slices.SortFunc(listed, func(x, y listedProfile) int { return cmp.Compare(x.Name, y.Name) })
	return a.show(listed, func(s *sheet) {
		s.row("NAME", "CURRENT", "ADDRESSES", "USER", "EXPIRES")
		for _, p := range listed {
			s.row(p.Name, yesNo(p.Current), commas(p.Addresses), cmp.Or(p.User, "signed out"), s.when(p.Expires))
		}
	})
}

func (a *app) useProfile(_ context.Context, args []string) error {
	name := args[0]
	err := updateProfiles(func(saved *profiles) error {
		if saved.find(name) == nil {
			return unknownProfile(name)
		}
		saved.Current = name
		return nil
	})
	if err != nil {
		return err
	}
	a.noteOverride(name)
	return a.printProfileName("Current profile", name)
}

func (a *app) deleteProfile(ctx context.Context, args []string) error {
	var removed profile
	err := updateProfiles(func(saved *profiles) error {
		if removed = saved.remove(args[0]); removed.Name == "" {
			return unknownProfile(args[0])
		}
		return nil
	})
	if err != nil {
		return err
	}
	a.discardSignIn(ctx, &removed)
	return a.printProfileName("Deleted", removed.Name)
}

func (a *app) printProfileName(label, name string) error {
	return a.print(summary(map[string]string{"profile": name}, label, name))
}

func completeProfiles(*cobra.Command, []string, string) (names []cobra.Completion, _ cobra.ShellCompDirective) {
	if saved, err := readProfiles(); err == nil {
		for _, p := range saved.All {
			names = append(names, p.Name)
		}
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}
