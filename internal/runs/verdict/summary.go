package verdict

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// ErrNoTarget is returned if the filters of an event or a query select no host.
var ErrNoTarget = errors.New("no host matches the filters")

// ErrNoHandler is returned if a rollout stores no value, because no host has run a handler.
var ErrNoHandler = errors.New("no live host has a job for this name: nothing was changed")

// ErrOutdated is returned if the program of a host is too old to report results.
var ErrOutdated = errors.New("a host is too old for this command")

// ErrMissingJob is returned if a rollout starts no step, because a host lacks a job that it must have.
var ErrMissingJob = errors.New("a host lacks the job for a rollout")

// Command is a command whose exit code depends on the states of hosts.
type Command int

// The commands. Each is a column of the table.
const (
	Event   Command = iota // event, and the steps of a rollout
	Outcome                // handlers outcome
	Set                    // set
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
	hintForHost     problem.Fix // replaces hint; its only argument is the name of the first host
	allowsRepeat    bool        // the job has ended without success, or will never run
}

// complain returns a complaint. Each {} in hint stands for the next command.
func complain(exit Exit, text, hint string, commands ...any) *complaint {
	return &complaint{exit: exit, text: text, hint: problem.Do(hint, commands...)}
}

func (c complaint) withHintAfterOutput(hint string) *complaint {
	c.hintAfterOutput = problem.Do(hint)
	return &c
}

func (c complaint) allowingRepeat() *complaint {
	c.allowsRepeat = true
	return &c
}

// Subject describes an event or a value for messages. The caller escapes its texts.
type Subject struct {
	ID         string
	Node       string      // the host for the commands in a hint; empty for a placeholder
	Name, Text string      // only for a value
	SetAgain   problem.Fix // command that sets the value again

	// Expiry is the time until which a host that comes back still receives the event.
	Expiry time.Time

	// LastStart is the result of LastStartAfter for the host that went down last.
	LastStart time.Time

	// PartlyDone lists the hosts on which a job of the event has succeeded, or has an unknown result.
	PartlyDone []string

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
	var undone []string
	for _, state := range slices.Sorted(maps.Values(states)) {
		if found := table[state].complaints[c]; hosts[found] != nil {
			fill := strings.NewReplacer("{hosts}", scalar.JoinAtMost(hosts[found], ", ", limit), "{text}", about.Text)
			texts = append(texts, fill.Replace(found.text))
			hints = append(hints, found.fillHint(about, hosts[found]))
			sum.Exit = max(sum.Exit, found.exit)
			if found.allowsRepeat {
				undone = append(undone, hosts[found]...)
			}
			delete(hosts, found)
		}
	}
	hints = append(hints, about.adviseOnRepeat(undone)...)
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

// fillHint returns the advice for one or more hosts.
func (c complaint) fillHint(about Subject, nodes []string) problem.Fix {
	if c.hintForHost != nil {
		return c.hintForHost.With(nodes[0])
	}
	hint := c.hint
	if c.hintAfterOutput != nil && about.IsExplained != nil && about.IsExplained(nodes[0]) {
		hint = c.hintAfterOutput
	}
	return hint.With(about.ID, about.Name, about.SetAgain, nodes[0],
		about.Expiry.UTC().Format(time.RFC3339), about.LastStart.UTC().Format(time.RFC3339))
}

// LastStartAfter returns the time until which a host that went down still starts a queued event when it comes back.
// life is the --ttl of the event.
func LastStartAfter(downAt time.Time, life time.Duration) time.Time {
	return downAt.Add(life + outcome.OutageTolerance + time.Second) // the text drops parts of a second
}

// adviseOnRepeat returns the hints that say on which of the undone hosts the same event would run no job twice.
func (s Subject) adviseOnRepeat(undone []string) (hints []problem.Fix) {
	var safe, partlyDone []string
	for _, node := range slices.Sorted(slices.Values(undone)) {
		if slices.Contains(s.PartlyDone, node) {
			partlyDone = append(partlyDone, node)
		} else {
			safe = append(safe, node)
		}
	}
	if len(partlyDone) > 0 {
		hints = append(hints, problem.Do("on {}, another job has run for this event, and a new event would repeat it",
			scalar.JoinAtMost(partlyDone, ", ", maxNamedHosts)))
	}
	if len(safe) > 0 {
		hints = append(hints, problem.Do("if you still need it, {}", SuggestRepeat(safe)))
	}
	return hints
}

// SuggestRepeat returns the advice to fire an event again, but only on these hosts.
func SuggestRepeat(nodes []string) problem.Fix {
	if len(nodes) > maxNamedHosts {
		return problem.Do("fire the event again with --node {}, and likewise for the {} other hosts in that state",
			strings.Join(nodes[:maxNamedHosts], ","), len(nodes)-maxNamedHosts)
	}
	return problem.Do("fire the event again with --node {}", strings.Join(nodes, ","))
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

// ListHostsWithoutJob returns the sorted names of the hosts whose state is LacksJob.
func ListHostsWithoutJob(states map[string]State) []string {
	mayHaveJob := func(node string) bool { return !states[node].LacksJob() }
	return slices.DeleteFunc(slices.Sorted(maps.Keys(states)), mayHaveJob)
}

// AllowsRepeat reports whether an event has ended on a host without success, so that none of its jobs may still run.
func (s State) AllowsRepeat() bool {
	found := table[s].complaints[Event]
	return found != nil && found.allowsRepeat
}
