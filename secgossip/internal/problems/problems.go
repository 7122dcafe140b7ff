// Package problems exchanges among members what operators should mend on each host, so that every host shows
// the same list.
package problems

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/shell"
)

// Problem is something that an operator should mend.
type Problem struct {
	// Nodes are the hosts that have the problem. Without any, the cluster has it, or the host alone that
	// lists it.
	Nodes    []string
	What     string
	Cause    string            // how it comes about; empty if that is not known here
	Next     string            // the next step
	Commands map[string]string // those of secgossip in Next, by their first word, each with its host: see package shell
	Severity Severity
	Kind     Kind
	Since    time.Time

	// Unanswered says that members do not answer, and nothing else is known to be wrong.
	Unanswered bool
}

// Severity says how urgent a problem is.
type Severity string

// The severities, the most urgent first.
const (
	Critical Severity = "critical" // somebody must act
	Warning  Severity = "warning"  // it can wait
	Advice   Severity = "advice"   // nothing is broken
)

// Severities are all of them. A health report has their numbers, from 1 on.
var Severities = []Severity{Critical, Warning, Advice}

func (s Severity) number() uint8 { return uint8(slices.Index(Severities, s) + 1) }

// Kind says what part of a cluster a problem is about, for metrics and alerts.
type Kind string

// The kinds.
const (
	Other        Kind = "other"
	Members      Kind = "members"      // one does not answer, or is not accepted
	Events       Kind = "events"       // one was missed
	Handlers     Kind = "handlers"     // one failed, or cannot run
	Keys         Kind = "keys"         // they are not replaced
	Certificates Kind = "certificates" // they end
	Network      Kind = "network"      // packets do not get through
	Disk         Kind = "disk"
	Clock        Kind = "clock"
	Security     Kind = "security" // somebody may do harm
)

// Kinds are all of them. Health reports have their places in this list, so new ones are added at the end.
var Kinds = []Kind{Other, Members, Events, Handlers, Keys, Certificates, Network, Disk, Clock, Security}

// number is 0, that of Other, for a problem without a kind.
func (k Kind) number() uint8 { return uint8(max(slices.Index(Kinds, k), 0)) }

// kindOf returns the kind with a number, which a later version may have added.
func kindOf(number uint8) Kind {
	if int(number) < len(Kinds) {
		return Kinds[number]
	}
	return Other
}

// String says what is wrong, and where unless that is this host or the whole cluster.
func (p Problem) String() string { return p.hostPrefix("") + p.What }

// Step is the next step, with the hosts where it is to be done unless that is this host.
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

// Merge adds the problems of other hosts to those that a host has found. Hosts with the same problem share an
// entry. self is the name of the host.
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
	return byUrgency(all)
}

// remoteCommands returns the commands of a next step that is for other hosts.
func remoteCommands(next string) map[string]string {
	_, commands := shell.ReadStep(next)
	for command := range commands {
		commands[command] = shell.Other
	}
	return commands
}

// byUrgency returns the most urgent problems first.
func byUrgency(all []Problem) []Problem {
	return slices.SortedStableFunc(slices.Values(all), func(a, b Problem) int { return cmp.Compare(a.Severity.number(), b.Severity.number()) })
}
