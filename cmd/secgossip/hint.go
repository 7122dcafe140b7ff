package main

import (
	"io"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/shell"
)

// commandsWithoutCalls are the commands that do not use --rpc-addr to call an agent.
var commandsWithoutCalls = []string{"agent", "init", "enroll"}

// localizeHint formats a hint for the user. It adds the user's --home and --rpc-addr flags to the commands
// for this host, so that the user can paste them.
func (e *env) localizeHint(written string) string {
	return problem.AddFlagsToLocalCommands(written, func(command string) (flags string) {
		if e.homeDir != "" {
			flags = "--home " + shell.Quote(e.homeDir) + " "
		}
		if e.rpcAddr != "" && !slices.Contains(commandsWithoutCalls, command) {
			flags += "--rpc-addr " + shell.Quote(e.rpcAddr) + " "
		}
		return flags
	})
}

// withHints wraps a print function, so that its output passes through localizeHint.
func (e *env) withHints(text func(io.Writer)) func(io.Writer) {
	return func(w io.Writer) {
		var printed strings.Builder
		text(&printed)
		io.WriteString(w, e.localizeHint(printed.String()))
	}
}
