package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/internal/serf/config"
)

// serfFlag describes a flag that a Serf command has, but the secgossip command lacks.
type serfFlag struct {
	command     string // command name; empty for all commands
	name        string
	hasValue    bool   // the flag takes a value
	replacement string // equivalent argument, to which the value is appended
	hint        string // if set, the flag is dropped with this warning
}

var serfFlags = []serfFlag{
	{command: "members", name: "role", hasValue: true, replacement: "--tag=role="},
	{command: "keys", name: "list", replacement: "list"},
	{command: "join", name: "replay", hint: "ignored; set replay in the agent's settings instead"},
	{name: "rpc-auth", hasValue: true, hint: "not needed, because the client in your home identifies you"},
}

// normalizeFlags rewrites a command line for pflag. It adds a second dash to long flags, because scripts for
// Serf use one dash. It also replaces the flags that only Serf has, or drops them with a warning.
func normalizeFlags(e *cli.Env, root *cobra.Command, args []string) (out []string) {
	cmd := root
	for len(args) > 0 {
		arg := args[0]
		args = args[1:]
		if cmd == root && arg == "-v" {
			arg = "--version"
		}
		if !isLongFlag(arg) {
			out = append(out, arg)
			cmd = cli.Subcommand(cmd, arg)
			if cmd == nil {
				return append(out, args...) // leave the rest unchanged, because it may contain a payload
			}
			continue
		}
		name, value, given := strings.Cut(strings.TrimPrefix(arg[1:], "-"), "=")
		flag, serfFlag := cmd.Flag(name), serfFlagOf(cmd, name)
		takesValue := flag != nil && flag.NoOptDefVal == "" || flag == nil && serfFlag != nil && serfFlag.hasValue
		if takesValue && !given && len(args) > 0 {
			value, args, given = args[0], args[1:], true
		}
		if given {
			arg = name + "=" + value
		} else {
			arg = name
		}
		switch {
		case flag != nil || serfFlag == nil:
			out = append(out, "--"+arg)
		case serfFlag.hint != "":
			e.Warn(fmt.Sprintf("-%s: %s", name, serfFlag.hint))
		case serfFlag.replacement != "":
			args = append([]string{serfFlag.replacement + value}, args...)
		default:
			e.SerfFlags = append(e.SerfFlags, "-"+arg)
		}
	}
	return out
}

// isLongFlag reports whether an argument is a flag with a name of more than one letter.
func isLongFlag(arg string) bool {
	return strings.HasPrefix(arg, "-") && len(strings.TrimPrefix(arg[1:], "-")) > 1
}

// serfFlagOf returns the description of a flag that only Serf's version of cmd has, or nil. The flags of
// `serf agent` are settings, which package config translates.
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
