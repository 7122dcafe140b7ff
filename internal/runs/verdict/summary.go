package verdict

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/problem"
)

// ErrNoTarget is returned if the filters of an event or a query select no host.
var ErrNoTarget = errors.New("no host matches the filters")

// ErrNoHandler is returned if a rollout stores no value, because no host has run a handler.
var ErrNoHandler = errors.New("no live host has a handler for this name: nothing was changed")

// Command is a command whose exit code depends on the states of hosts.
type Command int

// The commands. Each is a column of the table.
const (
	Event   Command = iota // event --wait=done, and the steps of a rollout
	Outcome                // handlers outcome
	Set                    // set --wait
	Get                    // get --wait

	commandCount
)

// Exit is a class of exit codes. The highest class of any host applies.
type Exit int

// The classes of exit codes.
const (
	Success    Exit = iota // exit code 0
	Incomplete             // exit code 5
	Failure                // exit code 1
)

// complaint is the part of a command's error that concerns the hosts in some states.
type complaint struct {
	exit Exit
	text string // {hosts} stands for the names of the hosts, and {text} for Subject.Text
	hint problem.Fix

	hintAfterOutput problem.Fix // replaces hint if Subject.IsExplained reports true; usually nil
}

// complain returns a complaint. Each {} in hint stands for the next command.
func complain(exit Exit, text, hint string, commands ...any) *complaint {
	return &complaint{exit: exit, text: text, hint: problem.Do(hint, commands...)}
}

func (c complaint) withHintAfterOutput(hint string) *complaint {
	c.hintAfterOutput = problem.Do(hint)
	return &c
}

// Subject describes an event or a value for messages. The caller escapes its texts.
type Subject struct {
	ID         string
	Node       string      // the host for the commands in a hint; empty for a placeholder
	Name, Text string      // only for a value
	SetAgain   problem.Fix // command that sets the value again

	// IsExplained reports whether the command has printed all that its client may read about a failure. It may be nil.
	IsExplained func(node string) bool
}

// Summary is the result of a command on all hosts. Text and Hint are empty after a Success.
type Summary struct {
	Exit Exit
	Text string
	Hint problem.Fix
}

// maxNamedHosts is the maximum number of hosts in the text of a Summary.
const maxNamedHosts = 50

// Summarize returns the result of the command for the states of hosts, which are keyed by name.
func (c Command) Summarize(about Subject, states map[string]State) (sum Summary) {
	hosts := make(map[*complaint][]string)
	for _, node := range slices.Sorted(maps.Keys(states)) {
		if found := table[states[node]].complaints[c]; found != nil {
			hosts[found] = append(hosts[found], node)
		}
	}
	limit := maxNamedHosts / max(1, len(hosts)) // all complaints form one sentence
	var texts []string
	var hints []problem.Fix
	for _, state := range slices.Sorted(maps.Values(states)) {
		if found := table[state].complaints[c]; hosts[found] != nil {
			fill := strings.NewReplacer("{hosts}", scalar.JoinAtMost(hosts[found], ", ", limit), "{text}", about.Text)
			texts = append(texts, fill.Replace(found.text))
			hints = append(hints, found.fillHint(about, hosts[found]))
			sum.Exit = max(sum.Exit, found.exit)
			delete(hosts, found)
		}
	}
	sum.Text, sum.Hint = strings.Join(texts, "; "), problem.Join("\n", slices.CompactFunc(hints, problem.Fix.Equal)...)
	return sum
}

// Hint returns the advice of the command for a host in a state, or nil if the state needs none.
func (c Command) Hint(about Subject, s State) problem.Fix {
	found := table[s].complaints[c]
	if found == nil {
		return nil
	}
	return found.fillHint(about, []string{cmp.Or(about.Node, "NAME")})
}

// maxHintHosts is the maximum number of hosts in the --node flag of a hint, so that the hint stays short.
const maxHintHosts = 8

// fillHint returns the advice for one or more hosts.
func (c complaint) fillHint(about Subject, nodes []string) problem.Fix {
	hint := c.hint
	if c.hintAfterOutput != nil && about.IsExplained != nil && about.IsExplained(nodes[0]) {
		hint = c.hintAfterOutput
	}
	list := "NAME"
	if len(nodes) <= maxHintHosts {
		list = strings.Join(nodes, ",")
	}
	return hint.With(about.ID, about.Name, about.SetAgain, nodes[0], list)
}

// Exit returns the class of the command's exit code for a host in a state.
func (c Command) Exit(s State) Exit {
	if found := table[s].complaints[c]; found != nil {
		return found.exit
	}
	return Success
}

// ListHosts returns the sorted names of the hosts in a state.
func ListHosts(states map[string]State, s State) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(states)), func(node string) bool { return states[node] != s })
}
