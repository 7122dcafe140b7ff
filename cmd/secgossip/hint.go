package main

import (
	"io"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/shell"
)

// commandsWithoutCalls are the commands for which --rpc-addr names no agent to call.
var commandsWithoutCalls = []string{"agent", "init", "enroll"}

// localizeHint returns next steps as people read them. Their commands work when they are pasted: those for this host get the
// --home and the --rpc-addr that were typed.
func (e *env) localizeHint(written string) string {
	return shell.AddFlags(written, func(command string) (flags string) {
		if e.homeDir != "" {
			flags = "--home " + shell.Quote(e.homeDir) + " "
		}
		if e.rpcAddr != "" && !slices.Contains(commandsWithoutCalls, command) {
			flags += "--rpc-addr " + shell.Quote(e.rpcAddr) + " "
		}
		return flags
	})
}

// withHints has a result printed whose text holds such commands.
func (e *env) withHints(text func(io.Writer)) func(io.Writer) {
	return func(w io.Writer) {
		var printed strings.Builder
		text(&printed)
		io.WriteString(w, e.localizeHint(printed.String()))
	}
}
