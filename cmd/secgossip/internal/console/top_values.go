package console

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/runs/verdict"
)

const (
	// maxValueLines limits the values on a terminal, to leave room for members and events.
	maxValueLines = 4
	// maxValueColumns limits the values that have a column in the list of members.
	maxValueColumns = 2
	// maxPipedChanges limits the events if the output is not a terminal.
	maxPipedChanges = 20
)

// valueLines returns a table of the values with their progress, after an empty line.
func (p TopPage) valueLines() []string {
	values, note := p.View.Values, term.SafeText(p.View.ValuesNote)
	if len(values) == 0 && note != "" {
		return []string{"", "VALUES: " + note}
	}
	if len(values) == 0 {
		return nil
	}
	lines := tableLines(term.TableOf([]string{"NAME", "VALUE", "STATE"}, values, func(v cluster.WatchedValue) []string {
		_, text := v.Summarize()
		return []string{term.SafeText(v.Name), term.Shorten(term.SafeText(v.Value), maxCellWidth), cmp.Or(text, "-")}
	}))
	if more := len(values) - maxValueLines; p.Height > 0 && more > 1 {
		lines = append(lines[:1+maxValueLines], fmt.Sprintf("... %d more: secgossip get", more))
	}
	if note != "" {
		lines = append(lines, "Note: "+note)
	}
	return append([]string{""}, lines...)
}

// valueCell returns the text that a host runs for a value, with its verdict unless the host is done.
func valueCell(v cluster.WatchedValue, node string) string {
	i := slices.IndexFunc(v.Hosts, func(h cluster.ValueHost) bool { return h.Node == node })
	if i < 0 || v.Hosts[i].Verdict == verdict.WordNoHandler {
		return "-"
	}
	text := term.Shorten(v.Hosts[i].RunsText(), maxCellWidth/2)
	if v.Hosts[i].Verdict == verdict.WordDone {
		return text
	}
	return text + " (" + term.SafeText(v.Hosts[i].Verdict) + ")"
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
	for _, c := range p.View.ListChanges(p.Now) {
		layout := time.TimeOnly
		if c.Time.UTC().Format(time.DateOnly) != p.Now.UTC().Format(time.DateOnly) {
			layout = time.DateTime
		}
		line := c.Time.UTC().Format(layout) + " "
		if c.Result != "" {
			line += "[" + c.Result + "] "
		}
		line += strings.TrimSpace(c.Name + " " + shortenMiddle(c.Text))
		if c.Client != "" {
			line += " by " + c.Client
		}
		lines = append(lines, line)
	}
	return lines[:min(len(lines), limit)]
}

// shortenMiddle cuts a long payload in the middle, because URLs and versions differ at their end.
func shortenMiddle(text string) string {
	runes := []rune(text)
	if len(runes) <= maxCellWidth+len("...") {
		return text
	}
	return string(runes[:maxCellWidth/2]) + "..." + string(runes[len(runes)-maxCellWidth/2:])
}

func tableLines(rows [][]string) []string {
	var text strings.Builder
	term.WriteTable(&text, rows)
	return strings.Split(strings.TrimSuffix(text.String(), "\n"), "\n")
}
