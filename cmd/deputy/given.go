package main

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// These flags accept an empty value: it clears a text, or it comes from a script variable that may be empty.
var (
	emptyFlags = []string{"description", "display-name", "owner-group", "reason", "note", "origin", "after", "addr", "config", "join", "listen"}
	zeroFlags  = []string{"key-rotation", "from", "timeout"} // 0 has a documented meaning
)

// checkGiven refuses flags that were given an empty or zero value. To the API that is the same as an absent one, which
// often means more: --expires-in 0s would make a token that never ends, and --principal "$UNSET" an autonomous session.
func checkGiven(cmd *cobra.Command, _ []string) error {
	if parent := cmd.Parent(); parent != nil && parent.Name() == "bench" {
		return nil // measurements: a 0 there turns something off
	}
	var refusal error
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if refusal == nil && isEmptyFlag(f) {
			refusal = usagef("--%s is %q; set another value or omit the flag", f.Name, f.Value.String())
		}
	})
	return refusal
}

func isEmptyFlag(f *pflag.Flag) bool {
	switch f.Value.Type() {
	case "string":
		return f.Value.String() == "" && !slices.Contains(emptyFlags, f.Name)
	case "duration", "int", "int64", "uint64":
		return (f.Value.String() == "0" || f.Value.String() == "0s") && !slices.Contains(zeroFlags, f.Name)
	}
	return false
}
