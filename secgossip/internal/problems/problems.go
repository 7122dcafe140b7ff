// Package problems shares the problems of each host with all members, so that every host shows the same list.
//
// Package health detects each [Problem]. An [Exchange] gossips the local problems in signed health reports
// and collects the reports of other hosts. [Merge] combines both into one list.
package problems

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/shell"
)

// Problem is a condition that an operator should fix.
type Problem struct {
	// Nodes holds the names of the affected hosts. It is empty if the problem affects the whole cluster or
	// only the local host.
	Nodes    []string
	What     string
	Cause    string            // likely cause; empty if unknown on this host
	Next     string            // next step for the operator
	Commands map[string]string // host for each secgossip subcommand in Next; see shell.ParseLabeledHint
	Severity Severity
	Kind     Kind
	Since    time.Time

	// Unanswered reports whether the problem is only that members do not answer.
	Unanswered bool
}

// Severity is the urgency of a problem.
type Severity string

// The severities, the most urgent first.
const (
	Critical Severity = "critical" // an operator must act
	Warning  Severity = "warning"  // the fix can wait
	Advice   Severity = "advice"   // nothing is broken
)

// Severities lists all severities. A health report encodes a severity as its index plus 1.
var Severities = []Severity{Critical, Warning, Advice}

func (s Severity) number() uint8 { return uint8(slices.Index(Severities, s) + 1) }

// Kind is the part of a cluster that a problem affects. Metrics and alerts group problems by kind.
type Kind string

// The kinds of problems.
const (
	Other        Kind = "other"
	Members      Kind = "members"      // a member does not answer or is rejected
	Events       Kind = "events"       // an event was missed
	Handlers     Kind = "handlers"     // a handler failed or cannot run
	Keys         Kind = "keys"         // gossip keys are not rotated
	Certificates Kind = "certificates" // certificates expire
	Network      Kind = "network"      // packets do not get through
	Disk         Kind = "disk"
	Clock        Kind = "clock"
	Security     Kind = "security" // an attack or a gap in the protection
)

// Kinds lists all kinds. A health report encodes a kind as its index, so new kinds must be appended.
var Kinds = []Kind{Other, Members, Events, Handlers, Keys, Certificates, Network, Disk, Clock, Security}

// number returns the index of k in Kinds. An empty or unknown kind counts as Other.
func (k Kind) number() uint8 { return uint8(max(slices.Index(Kinds, k), 0)) }

// kindOf returns the kind with the given index. It returns Other for a kind that a later version has added.
func kindOf(number uint8) Kind {
	if int(number) < len(Kinds) {
		return Kinds[number]
	}
	return Other
}

// String returns the description of the problem, preceded by the names in Nodes.
func (p Problem) String() string { return p.hostPrefix("") + p.What }

// Step returns the operator's next step, preceded by the names in Nodes.
func (p Problem) Step() string { return p.hostPrefix("on ") + p.Next }

func (p Problem) hostPrefix(preposition string) string {
	const most = 8
	names := p.Nodes
	if len(names) == 0 {
		return ""
	}
	if len(names) > most {
		names = append(names[:most:most], "others")
	}
	return preposition + strings.Join(names, ", ") + ": "
}

// Merge combines the problems of this host, whose name is self, with the problems of other hosts. Hosts with
// the same problem share one entry. The result is sorted by urgency.
func Merge(self string, own, others []Problem) []Problem {
	all := slices.Clone(own)
	for _, p := range others {
		same := func(q Problem) bool { return q.What == p.What && q.Next == p.Next }
		i := slices.IndexFunc(all, same)
		if i < 0 {
			all = append(all, p)
			continue
		}
		if len(all[i].Nodes) == 0 {
			all[i].Nodes = []string{self}
		}
		all[i].Nodes = slices.Concat(all[i].Nodes, p.Nodes)
		if p.Since.Before(all[i].Since) {
			all[i].Since = p.Since
		}
	}
	for i := range all {
		slices.Sort(all[i].Nodes)
		if len(all[i].Nodes) > 0 {
			all[i].Commands = remoteCommands(all[i].Next)
		}
	}
	return sortByUrgency(all)
}

// remoteCommands returns the secgossip subcommands in a hint for the operator, each marked to run on another host.
func remoteCommands(next string) map[string]string {
	_, commands := shell.ParseLabeledHint(next)
	for command := range commands {
		commands[command] = shell.HostLabelOther
	}
	return commands
}

// sortByUrgency returns a sorted copy of all, with the most urgent problems first.
func sortByUrgency(all []Problem) []Problem {
	return slices.SortedStableFunc(slices.Values(all), func(a, b Problem) int { return cmp.Compare(a.Severity.number(), b.Severity.number()) })
}
