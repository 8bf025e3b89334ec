package bench

import (
	"cmp"
	"os"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/deputy-id/deputy/bench/result"
)

// environmentOf describes this machine and this binary.
func environmentOf() result.Environment {
	out := result.Environment{
		Version: unknown, CPU: procField("/proc/cpuinfo", "model name"), CPUs: runtime.NumCPU(), Kernel: procField("/proc/sys/kernel/osrelease", ""),
		OS: runtime.GOOS + "/" + runtime.GOARCH, Go: runtime.Version(), GOMAXPROCS: runtime.GOMAXPROCS(0), Scheduling: scheduling(),
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return out
	}
	out.Version = info.Main.Version
	settings := make(map[string]string)
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	out.Commit = settings["vcs.revision"]
	if settings["vcs.modified"] == "true" {
		out.Commit += "+changes"
	}
	return out
}

const unknown = "unknown"

// procField returns the rest of the line after a label in a file of /proc.
func procField(path, label string) string {
	text, _ := os.ReadFile(path) // other systems have no such file
	_, rest, _ := strings.Cut(string(text), label)
	value, _, _ := strings.Cut(rest, "\n")
	return cmp.Or(strings.Trim(value, "\t: "), unknown)
}
