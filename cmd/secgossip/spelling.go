package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/internal/serf/config"
)

// serfFlag is a flag of a command of Serf's that ours does not have.
type serfFlag struct {
	command     string // empty: each
	name        string
	hasValue    bool   // it takes one
	replacement string // what stands for it, before the value
	hint        string // or what to do instead; the command runs without it
}

var serfFlags = []serfFlag{
	{command: "members", name: "role", hasValue: true, replacement: "--tag=role="},
	{command: "keys", name: "list", replacement: "list"},
	{command: "join", name: "replay", hint: "replay is a setting of the agent"},
	{name: "rpc-auth", hasValue: true, hint: "not needed: client/ in the home says who calls"},
}

// normalizeFlags returns a command line in the spelling of package pflag, which wants two dashes
// before a long flag: scripts for Serf have one. Flags that only Serf has are replaced or
// explained, all at once.
func (e *env) normalizeFlags(root *cobra.Command, args []string) (out []string) {
	cmd := root
	for len(args) > 0 {
		arg := args[0]
		args = args[1:]
		if cmd == root && arg == "-v" {
			arg = "--version"
		}
		if !isLongFlag(arg) {
			out = append(out, arg)
			if cmd = subcommand(cmd, arg); cmd == nil {
				return append(out, args...) // a payload may be among them
			}
			continue
		}
		name, value, given := strings.Cut(strings.TrimPrefix(arg[1:], "-"), "=")
		ours, theirs := cmd.Flag(name), serfFlagOf(cmd, name)
		takesValue := ours != nil && ours.NoOptDefVal == "" || ours == nil && theirs != nil && theirs.hasValue
		if takesValue && !given && len(args) > 0 {
			value, args, given = args[0], args[1:], true
		}
		if given {
			arg = name + "=" + value
		} else {
			arg = name
		}
		switch {
		case ours != nil || theirs == nil:
			out = append(out, "--"+arg)
		case theirs.hint != "":
			e.warn(fmt.Sprintf("-%s: %s", name, theirs.hint))
		case theirs.replacement != "":
			args = append([]string{theirs.replacement + value}, args...)
		default:
			e.serfFlags = append(e.serfFlags, "-"+arg)
		}
	}
	return out
}

// isLongFlag reports whether an argument is a flag with a name of more than one letter.
func isLongFlag(arg string) bool {
	return strings.HasPrefix(arg, "-") && len(strings.TrimPrefix(arg[1:], "-")) > 1
}

// subcommand returns the command below cmd that has a name, or nil.
func subcommand(cmd *cobra.Command, name string) *cobra.Command {
	for _, below := range cmd.Commands() {
		if below.Name() == name {
			return below
		}
	}
	return nil
}

// serfFlagOf returns a flag that only Serf's command of that name has, or nil. Those of its
// agent are settings, which package config translates.
func serfFlagOf(cmd *cobra.Command, name string) *serfFlag {
	if cmd.Name() == "agent" {
		if known, takesValue := config.HasFlag(name); known {
			return &serfFlag{name: name, hasValue: takesValue}
		}
		return nil
	}
	for _, flag := range serfFlags {
		if flag.name == name && (flag.command == "" || flag.command == cmd.Name()) {
			return &flag
		}
	}
	return nil
}
