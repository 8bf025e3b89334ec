package main

import (
	"context"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
)

// Set by the linker: -ldflags "-X main.buildVersion=v1.2.3 -X main.buildCommit=0123456789ab".
var (
	buildVersion string // a release
	buildCommit  string // where the go command does not stamp it by itself, such as in a second worktree
)

// version is the release, or else the commit that the binary was built from.
func version() string {
	if buildVersion != "" {
		return buildVersion
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	return versionOf(info, buildCommit)
}

// versionOf reads what the go command has stamped into a binary. `go install …@VERSION` records the version and no commit. In a
// checkout it records both, and the version is made up from the commit where that has no tag.
func versionOf(info *debug.BuildInfo, commit string) string {
	const short = 12
	revision, changed := "", ""
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			revision = s.Value[:min(len(s.Value), short)]
		case s.Key == "vcs.modified" && s.Value == "true":
			changed = "+changes"
		}
	}
	switch stamped := info.Main.Version; {
	case stamped != "" && stamped != "(devel)" && (revision == "" || !strings.Contains(stamped, revision)):
		return stamped
	case revision != "":
		return "dev-" + revision + changed
	case commit != "":
		return "dev-" + commit
	}
	return "dev"
}

func (a *app) versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Show the version of this binary",
		Example: "  deputy version -o json",
		Args:    exactly(),
		RunE: a.local(func(context.Context, []string) error {
			v := struct {
				Version string `json:"version"`
				Go      string `json:"go"`
				System  string `json:"system"`
			}{version(), runtime.Version(), runtime.GOOS + "/" + runtime.GOARCH}
			return a.show(v, func(s *sheet) {
				s.field("Version", v.Version)
				s.field("Go", v.Go)
				s.field("System", v.System)
			})
		}),
	}
}
