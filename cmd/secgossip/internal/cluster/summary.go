package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/runs/verdict"
)

// maxNamedHosts limits the hosts that one phrase lists by name.
const maxNamedHosts = 3

// JoinFewHosts lists the first names, and counts the others. It does not replace a single name with a number.
func JoinFewHosts(names []string) string {
	if len(names) == maxNamedHosts+1 {
		return strings.Join(names, ", ")
	}
	return scalar.JoinAtMost(names, ", ", maxNamedHosts)
}

// These words describe a run that has not done its work.
const (
	WordUndone    = "left undone" // a later run of the job has not done that work either
	WordDismissed = "dismissed"   // a client has cleared the warning
)

// CompareWords orders these words and those of package verdict by urgency, the most urgent first.
func CompareWords(a, b string) int {
	rank := func(word string) int {
		switch word {
		case verdict.WordFailed:
			return 0
		case verdict.WordStopped, verdict.WordNotRun, WordUndone:
			return 1
		case verdict.WordRunning, verdict.WordWaiting, verdict.WordStarting, wordQueued:
			return 3
		case WordDismissed:
			return 4
		case verdict.WordDone:
			return 5
		case verdict.WordNoHandler, "": // a job without runs has no word
			return 6
		}
		return 2 // the result is missing or unknown
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a, b))
}

// SummarizeHosts returns the most urgent word of some hosts, and an escaped phrase such as "failed on a; done on b, c".
// Like the commands, it mentions the hosts without a handler only if no host has a handler.
func SummarizeHosts(wordByHost map[string]string) (word, text string) {
	hosts := make(map[string][]string)
	for _, node := range slices.Sorted(maps.Keys(wordByHost)) {
		hosts[wordByHost[node]] = append(hosts[wordByHost[node]], term.SafeText(node))
	}
	if len(hosts) > 1 {
		delete(hosts, verdict.WordNoHandler)
	}
	var phrases []string
	for _, each := range slices.SortedFunc(maps.Keys(hosts), CompareWords) {
		names := JoinFewHosts(hosts[each])
		if each == verdict.WordDone && len(hosts[each]) >= maxNamedHosts {
			names = fmt.Sprint(len(hosts[each]), " hosts")
		}
		link := " on "
		if each == verdict.WordNoAnswer {
			link = " from "
		}
		word, phrases = cmp.Or(word, each), append(phrases, term.SafeText(each)+link+names)
	}
	return word, strings.Join(phrases, "; ")
}
