package eventcmd

import (
	"strings"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/shell"
)

// suggestTrustedValue returns the advice for a name whose stored text is not fit for a rollback.
func suggestTrustedValue(name string) problem.Fix {
	return problem.Do("to roll back, set a value that you trust. To see earlier values, run {}",
		problem.Here("secgossip get --history {1}", name))
}

// suggestRollback returns the hints that take all hosts back to a text. The hosts in eventHosts have a handler only for
// events of the name.
func suggestRollback(name, text string, eventHosts []string) []problem.Fix {
	set := term.CommandWithText(text, "set", term.QuoteName(name))
	hints := []problem.Fix{problem.Do("to roll back, run {}", problem.Here(set))}
	if len(eventHosts) == 0 {
		return hints
	}
	nodes := shell.Quote(strings.Join(eventHosts, ","))
	event := term.CommandWithText(text, "event", "--node", nodes, name)
	return append(hints, problem.Do("there is no set:{} job on {}. To roll back there too, run {}",
		name, term.JoinHosts(eventHosts), problem.Here(event)))
}
