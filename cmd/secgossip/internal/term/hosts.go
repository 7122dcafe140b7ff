package term

import (
	"fmt"
	"io"
	"slices"

	"github.com/secgossip/secgossip/internal/parse/scalar"
)

const (
	// MaxListedHosts is the maximum number of hosts that always get a line each. They fit a terminal with 24 rows.
	MaxListedHosts = 20

	// MaxNamedHosts is the maximum number of hosts in one sentence.
	MaxNamedHosts = 50
)

// JoinHosts returns the escaped names for a sentence, as in "a, b and 3 more". Never use the result in a command.
func JoinHosts(names []string) string { return JoinHostLists(names)[0] }

// JoinHostLists is like JoinHosts, for a sentence with several lists. The lists that are not empty share the limit.
func JoinHostLists(lists ...[]string) (texts []string) {
	count := 0
	for _, names := range lists {
		if len(names) > 0 {
			count++
		}
	}
	for _, names := range lists {
		texts = append(texts, SafeText(scalar.JoinAtMost(names, ", ", MaxNamedHosts/max(count, 1))))
	}
	return texts
}

// WriteHostTable writes the result of a command on each host. The first row holds the headings, which must include
// STATE. If a terminal would get more than MaxListedHosts hosts, it only counts the hosts that isCounted selects.
// The argument of isCounted is 0 for the first host.
func WriteHostTable(w io.Writer, rows [][]string, isCounted func(index int) bool) {
	if _, isTerminal := TerminalOf(w); !isTerminal || len(rows)-1 <= MaxListedHosts {
		WriteTable(w, rows)
		return
	}
	stateColumn := slices.Index(rows[0], "STATE")
	listed := [][]string{rows[0]}
	var counted []NodeProgress
	for i, row := range rows[1:] {
		if isCounted(i) {
			counted = append(counted, NodeProgress{Name: row[0], State: row[stateColumn]})
		} else {
			listed = append(listed, row)
		}
	}
	if len(listed) > 1 {
		WriteTable(w, listed)
	}
	for _, group := range groupByState(counted) {
		if group.count == 1 {
			fmt.Fprintf(w, "%s: %s\n", group.firstHost, group.state)
		} else {
			fmt.Fprintf(w, "%d hosts: %s\n", group.count, group.state)
		}
	}
}

// stateGroup counts the hosts that have the same state.
type stateGroup struct {
	state, firstHost string
	count            int
}

// groupByState returns the groups in the order of their first hosts.
func groupByState(hosts []NodeProgress) (groups []stateGroup) {
	for _, host := range hosts {
		if i := slices.IndexFunc(groups, func(g stateGroup) bool { return g.state == host.State }); i >= 0 {
			groups[i].count++
		} else {
			groups = append(groups, stateGroup{state: host.State, firstHost: host.Name, count: 1})
		}
	}
	return groups
}
