package cluster

import (
	"strings"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/shell"
)

// This file holds the advice after a failed rollout, which commands and the console share.

// SuggestTrustedValue returns the advice for a name whose stored text is not fit for a rollback.
func SuggestTrustedValue(name string) problem.Fix {
	return problem.Do("to roll back, set a value that you trust. To see earlier values, run {}",
		problem.Here("secgossip get --history {1}", name))
}

// FormatRollback returns the command that runs a text on all hosts that follow a name.
func FormatRollback(name, text string) string {
	return term.CommandWithText(text, "set", term.QuoteName(name))
}

// SuggestRollback returns the hints that take all hosts back to a text. The hosts in eventHosts have a handler only for
// events of the name.
func SuggestRollback(name, text string, eventHosts []string) []problem.Fix {
	hints := []problem.Fix{problem.Do("to roll back, run {}", problem.Here(FormatRollback(name, text)))}
	if len(eventHosts) == 0 {
		return hints
	}
	nodes := shell.Quote(strings.Join(eventHosts, ","))
	event := term.CommandWithText(text, "event", "--node", nodes, name)
	return append(hints, problem.Do("there is no set:{} handler on {}. To roll back there too, run {}",
		name, term.JoinHosts(eventHosts), problem.Here(event)))
}
