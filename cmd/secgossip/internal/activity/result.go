package activity

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/parse/scalar"
)

// runOrder lists the states of a Run, the most urgent first. A change is Done only if no host has an earlier state.
var runOrder = []State{
	Failed, NotRun, Restarted, NotReceived, Running, Waiting, Off, NoAnswer, Unknown, Repaired, Done, Gone, NoHandler,
}

// CompareRuns orders runs by urgency, the most urgent first.
func CompareRuns(a, b Run) int {
	return cmp.Compare(slices.Index(runOrder, a.State), slices.Index(runOrder, b.State))
}

// RunGroup holds the hosts that have the same state in a change.
type RunGroup struct {
	State  State
	Nodes  []string // sorted
	Reason string   // empty unless all runs have the same reason
}

// ListGroups returns a group for each state of the runs, the most urgent first. The hosts without a handler form a
// group only if no other host has a run, because commands do not count them either.
func (c Change) ListGroups() (groups []RunGroup) {
	byState := make(map[State]RunGroup)
	for _, run := range c.Runs {
		g, isKnown := byState[run.State]
		if !isKnown {
			g = RunGroup{State: run.State, Reason: run.Reason}
		} else if g.Reason != run.Reason {
			g.Reason = ""
		}
		g.Nodes = append(g.Nodes, run.Node)
		byState[run.State] = g
	}
	for _, state := range runOrder {
		if g, isKnown := byState[state]; isKnown && (state != NoHandler || len(groups) == 0) {
			slices.Sort(g.Nodes)
			g.Nodes = slices.Compact(g.Nodes)
			groups = append(groups, g)
		}
	}
	return groups
}

// maxNamedHosts limits the hosts that one phrase lists by name.
const maxNamedHosts = 3

// phrases holds the format for the hosts of a group, unless "STATE on HOSTS" reads well.
var phrases = map[State]string{
	NotReceived: "not received by %s", NoAnswer: "no answer from %s", Off: "no result from %s (off)",
	Repaired: "failed on %s", Gone: "not completed on %s (no longer in the cluster)",
}

// Describe returns the state and the first hosts of a group, as in "not received by web-3".
func (g RunGroup) Describe() string {
	format := cmp.Or(phrases[g.State], string(g.State)+" on %s")
	return fmt.Sprintf(format, scalar.JoinAtMost(g.Nodes, ", ", maxNamedHosts))
}

// Summarize sets State to the most urgent state of the runs, and sets Result, End and Ending.
func (c *Change) Summarize() {
	groups := c.ListGroups()
	if len(groups) == 0 {
		return
	}
	var sentences []string
	for _, g := range groups {
		text := g.Describe()
		switch {
		case g.State == Done && c.IsPartial:
			text = fmt.Sprint("done on at least ", len(g.Nodes), " of the hosts")
		case g.State == Done && len(g.Nodes) >= maxNamedHosts:
			text = fmt.Sprintf("done on %d hosts", len(g.Nodes))
		case g.State == Repaired && groups[0].State != Repaired:
			text += " (repaired)"
		case g.Reason != "" && g.State != Repaired && g.State != Gone:
			text += " (" + g.Reason + ")"
		}
		sentences = append(sentences, strings.ToUpper(text[:1])+text[1:]+".")
	}
	c.State, c.Result = groups[0].State, strings.Join(sentences, " ")
	if c.State == Repaired {
		c.Ending = string(Repaired)
		for _, run := range c.Runs {
			c.End = laterOf(c.End, run.RepairedAt)
		}
	}
}
