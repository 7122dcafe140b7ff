package main

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/problem"
)

// emptyTextFlags are the flags whose value is free text, so that an empty text has a meaning.
var emptyTextFlags = []string{"reason", "head", "then"}

// checkEmptyFlags returns an error if a flag that is not in emptyTextFlags has an empty value. Without this check,
// `--node "$HOST"` would mean all hosts if the variable is unset. The agent's settings cause only a warning,
// because an empty setting selects the default.
func checkEmptyFlags(e *cli.Env, cmd *cobra.Command) error {
	var empty []string
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		if !slices.Contains(emptyTextFlags, flag.Name) && isEmptyFlag(flag) {
			empty = append(empty, flag.Name)
		}
	})
	for _, name := range empty {
		if cmd.Name() == "agent" && name != "home" {
			e.Warn(fmt.Sprintf("--%s is empty, so the default is used", name))
			continue
		}
		return problem.New(fmt.Errorf("%w: --%s has an empty value", session.ErrUsage, name),
			"if the value comes from a variable, check that it is set. Otherwise, omit --{}", name)
	}
	return nil
}

// isEmptyFlag reports whether a string flag is empty, or whether a list flag is empty or has a blank entry.
func isEmptyFlag(flag *pflag.Flag) bool {
	if list, ok := flag.Value.(pflag.SliceValue); ok {
		entries := list.GetSlice()
		return len(entries) == 0 ||
			slices.ContainsFunc(entries, func(entry string) bool { return len(scalar.SplitWords(entry)) == 0 })
	}
	return flag.Value.Type() == "string" && flag.Value.String() == ""
}
