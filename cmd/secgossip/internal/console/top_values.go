package console

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/activity"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/parse/scalar"
)

const (
	// maxValueLines limits the values on a terminal, to leave room for members and events.
	maxValueLines = 4
	// maxValueColumns limits the values that have a column in the list of members.
	maxValueColumns = 2
	// maxNamedHosts limits the hosts that one phrase lists by name.
	maxNamedHosts = 3
	// maxPipedChanges limits the events if the output is not a terminal.
	maxPipedChanges = 20
)

// valueLines returns a table of the values with their progress, after an empty line. Unfinished values come first.
func (p TopPage) valueLines() []string {
	values := p.View.ListReleases()
	if note := p.View.ValuesNote; len(values) == 0 && note != "" && !p.View.HasValues {
		return []string{"", "VALUES: " + term.SafeText(note)}
	}
	if len(values) == 0 {
		return nil
	}
	rows := [][]string{{"NAME", "VALUE", "DONE", "PROGRESS"}}
	for _, v := range values {
		var parts []string
		for _, g := range v.Groups {
			if g.State != activity.InSync {
				parts = append(parts, describeGroup(g))
			}
		}
		done := fmt.Sprintf("%d/%d", v.CountFinishedHosts(), len(v.Hosts))
		progress := term.OrDash(strings.Join(parts, "; "))
		rows = append(rows, []string{v.Name, term.OrDash(term.Shorten(v.Text, maxCellWidth)), done, progress})
	}
	lines := tableLines(rows)
	if more := len(values) - maxValueLines; p.Height > 0 && more > 1 {
		lines = append(lines[:1+maxValueLines], fmt.Sprintf("... %d more: secgossip get", more))
	}
	if p.View.ValuesNote != "" {
		lines = append(lines, "Note: "+term.SafeText(p.View.ValuesNote))
	}
	return append([]string{""}, lines...)
}

func describeGroup(g activity.Group) string {
	text, nodes := term.Shorten(g.Text, maxCellWidth), scalar.JoinAtMost(g.Nodes, ", ", maxNamedHosts)
	switch g.State {
	case activity.Failed:
		return fmt.Sprintf("%s FAILED on %s", text, nodes)
	case activity.Running:
		return fmt.Sprintf("%s in progress on %s", text, nodes)
	case activity.Differs:
		return fmt.Sprintf("%s on %s", term.OrDash(text), nodes)
	}
	return fmt.Sprintf("%s: %s", g.State, nodes)
}

// valueCell returns the text that a host runs for a value, with its state unless the host is done.
func valueCell(v activity.Value, node string) string {
	i := slices.IndexFunc(v.Hosts, func(h activity.HostValue) bool { return h.Node == node })
	if i < 0 {
		return "-"
	}
	h := v.Hosts[i]
	text := term.Shorten(h.Text, maxCellWidth/2)
	if h.State == activity.InSync || h.State == activity.Differs {
		return term.OrDash(text)
	}
	return strings.TrimSpace(text + " (" + string(h.State) + ")")
}

// changeLines returns a heading and the latest changes, at most limit lines.
func (p TopPage) changeLines(limit int) []string {
	lines := []string{"EVENTS (times in UTC)"}
	if note := p.View.DescribeMissingChanges(); note != "" && p.View.Problem == "" {
		lines[0] += ": " + term.SafeText(note)
	}
	// Limit the work for each redraw, because a screen shows only a few events.
	const maxEvents = 200
	p.View.Events = p.View.Events[:min(len(p.View.Events), maxEvents)]
	for _, c := range p.View.ListChanges() {
		layout := time.TimeOnly
		if c.Time.UTC().Format(time.DateOnly) != p.Now.UTC().Format(time.DateOnly) {
			layout = time.DateTime
		}
		line := c.Time.UTC().Format(layout) + " " + outcomeText(c) + c.Title()
		if c.Client != "" {
			line += " by " + c.Client
		}
		if c.Kind == activity.KindHost && !c.End.IsZero() {
			line += ", " + c.Ending + " after " + formatAge(c.End.Sub(c.Time))
		}
		lines = append(lines, line)
	}
	return lines[:min(len(lines), limit)]
}

// outcomeText summarizes the runs of a change, as in "[running on 1, ran on 3] ".
func outcomeText(c activity.Change) string {
	var parts []string
	for _, g := range c.ListGroups() {
		switch {
		case g.State == activity.Failed:
			parts = append(parts, "FAILED on "+scalar.JoinAtMost(g.Nodes, ", ", maxNamedHosts))
		case g.State == activity.Repaired:
			parts = append(parts, g.Describe()+" (repaired)")
		case g.State == activity.Running:
			parts = append(parts, fmt.Sprint("running on ", len(g.Nodes)))
		case g.State == activity.Done && c.IsPartial:
			parts = append(parts, fmt.Sprint("ran on at least ", len(g.Nodes)))
		case g.State == activity.Done:
			parts = append(parts, fmt.Sprint("ran on ", len(g.Nodes)))
		default:
			parts = append(parts, g.Describe())
		}
	}
	if c.Note != "" {
		parts = append(parts, "result unknown")
	}
	if len(parts) == 0 {
		return ""
	}
	return "[" + strings.Join(parts, ", ") + "] "
}

func tableLines(rows [][]string) []string {
	var text strings.Builder
	term.WriteTable(&text, rows)
	return strings.Split(strings.TrimSuffix(text.String(), "\n"), "\n")
}
