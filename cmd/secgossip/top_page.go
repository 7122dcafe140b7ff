package main

import (
	"fmt"
	"strings"
	"time"
)

// page is what top shows, in lines that fit the terminal.
type page struct {
	view          clusterView
	now           time.Time
	width, height int // a height of 0: as many lines as it takes
	firstMember   int // the first member shown
}

// handleKey does what a key asks for. It is false for those that end top.
func (p *page) handleKey(key string) bool {
	step := max(1, p.height/3)
	switch key {
	case "q", "Q", "\x03", "\x04", "\x1b": // also Ctrl-C, Ctrl-D and Escape
		return false
	case "\x1b[A", "\x1bOA", "k":
		p.firstMember--
	case "\x1b[B", "\x1bOB", "j":
		p.firstMember++
	case "\x1b[5~":
		p.firstMember -= step
	case "\x1b[6~", " ":
		p.firstMember += step
	case "\x1b[H", "\x1b[1~", "g":
		p.firstMember = 0
	}
	p.firstMember = max(0, min(p.firstMember, len(p.view.Members)-1))
	return true
}

// lines draws the page. No line is wider than the page, and there are no more than fit.
func (p page) lines() []string {
	head := p.headLines()
	forMembers := len(p.view.Members) + 1 // with their heading
	var events []string                   // at one moment there are none
	if p.height > 0 {
		events = p.recentEventLines()
		// Events have a third of the page, and what members leave.
		left := max(0, p.height-len(head)-2)
		events = events[:min(len(events), max(left/3, left-forMembers))]
		forMembers = left - len(events)
	}
	all := append(append(head, ""), p.memberLines(forMembers)...)
	if len(events) > 0 {
		all = append(append(all, ""), events...)
	}
	if p.height > 0 {
		all = all[:min(len(all), p.height)]
	}
	for i, line := range all {
		all[i] = cutToWidth(line, p.width)
	}
	return all
}

func (p page) headLines() []string {
	h := p.view.Health
	epoch := "no gossip key yet"
	if h.Epoch > 0 {
		epoch = fmt.Sprintf("epoch %d for %s", h.Epoch, formatAge(time.Duration(h.AgeSeconds)*time.Second+p.now.Sub(p.view.Seen)))
	}
	lines := []string{fmt.Sprintf("%s at %s: %s; %s", safeText(h.Cluster), safeText(h.Node), membersText(h.Members), epoch)}
	if p.view.Problem != "" {
		return append(lines, fmt.Sprintf("NO ANSWER for %s: %s", formatAge(p.now.Sub(p.view.Seen)), safeText(p.view.Problem)))
	}
	if calm := h.summaryText(); calm != "" {
		lines = append(lines, calm)
	}
	word, problems := "WARNING: ", h.Warnings
	if len(problems) == 0 {
		word, problems = "TO DO: ", h.Advice
	}
	for _, problem := range problems[:min(len(problems), maxProblems)] {
		text := word + safeText(strings.ReplaceAll(problem.What, "`", ""))
		lines = append(lines, wrap(text, p.width, problemLines)...)
	}
	lines = append(lines, p.failedRunLines()...)
	if more := len(problems) - maxProblems; more > 0 {
		return append(lines, fmt.Sprintf("%d more, and the next steps: secgossip status", more))
	}
	if len(problems) > 0 {
		return append(lines, "Next steps: secgossip status")
	}
	return lines
}

const (
	// maxProblems is how many problems are shown: members and events need room too.
	maxProblems = 3
	// problemLines is how many lines each of them may take.
	problemLines = 2
)

// failedRunLines shows the end of what failed handlers wrote: more of it on a high terminal.
func (p page) failedRunLines() (lines []string) {
	most := max(1, (p.height-24)/8)
	for _, run := range p.view.failedRuns[:min(len(p.view.failedRuns), maxProblems)] {
		lines = append(lines, fmt.Sprintf("%s, %s, %s:", strings.Join(run.Nodes, ", "), run.Event, run.Result))
		output := strings.Split(run.Output, "\n")
		for _, line := range output[max(0, len(output)-most):] {
			lines = append(lines, "    "+line)
		}
	}
	return lines
}

// memberLines returns a heading and as many members as fit, from the first one to show.
func (p page) memberLines(height int) []string {
	if height <= 0 {
		return nil
	}
	shown, below := p.view.Members, 0
	if more := len(shown) - (height - 1); more > 0 {
		from := min(p.firstMember, more)
		shown, below = shown[from:from+height-1], more-from
	}
	// A narrow terminal cuts what matters least.
	rows := [][]string{{"NODE", "STATUS", "ADDRESS", "RTT", "TAGS", "VERSION", "EPOCH", "PATH"}}
	for _, m := range shown {
		status := m.Status
		if m.State == "away" && status == "left" {
			status = m.State // it is expected back
		}
		if since, err := time.Parse(time.RFC3339, m.Since); err == nil && !isLive(m.Status) {
			status += " for " + roundAge(p.now.Sub(since))
		}
		if m.Flapping {
			status += ", flapping"
		}
		rtt := "-"
		if m.RTT != nil {
			rtt = fmt.Sprintf("%.1f ms", *m.RTT*1000)
		}
		rows = append(rows, []string{
			shorten(safeText(m.Name), maxCellWidth), safeText(status), m.address(), rtt, shorten(safeText(tagText(m.Tags)), maxCellWidth),
			orDash(m.Release), fmt.Sprint(m.Epoch), orDash(m.Path),
		})
	}
	var text strings.Builder
	writeTable(&text, rows)
	lines := strings.Split(strings.TrimSuffix(text.String(), "\n"), "\n")
	if below > 0 && height > 2 {
		lines[len(lines)-1] = fmt.Sprintf("... %d more below", below+1)
	}
	return lines
}

// maxCellWidth is how long a name and tags can be beside the other columns.
const maxCellWidth = 32

func (p page) recentEventLines() []string {
	lines := []string{"EVENTS (times in UTC)"}
	if p.view.Missed != "" && p.view.Problem == "" {
		lines[0] += ": " + safeText(p.view.Missed)
	}
	for _, event := range p.view.Events {
		lines = append(lines, event.Seen.UTC().Format(time.TimeOnly)+" "+outcomeText(p.view.Outcomes[event.EventID])+recordText(event))
	}
	return lines
}

// outcomeText says in few words on how many hosts handlers ran for an event.
func outcomeText(hosts []hostOutcome) string {
	var ran, busy, dropped int
	var failed []string
	for _, h := range hosts {
		switch {
		case h.Failures > 0:
			failed = append(failed, safeText(h.Node))
		case h.Waiting > 0:
			busy++
		case h.Dropped+h.Removed > 0:
			dropped++
		case h.Runs > 0:
			ran++
		}
	}
	var parts []string
	if len(failed) > 0 {
		parts = append(parts, "FAILED on "+strings.Join(failed[:min(len(failed), maxNamedHosts)], ", "))
		if more := len(failed) - maxNamedHosts; more > 0 {
			parts[0] += fmt.Sprintf(" and %d more", more)
		}
	}
	if busy > 0 {
		parts = append(parts, fmt.Sprintf("running on %d", busy))
	}
	if dropped > 0 {
		parts = append(parts, fmt.Sprintf("dropped on %d", dropped))
	}
	if ran > 0 {
		parts = append(parts, fmt.Sprintf("ran on %d", ran))
	}
	if len(parts) == 0 {
		return ""
	}
	return "[" + strings.Join(parts, ", ") + "] "
}

// maxNamedHosts is how many hosts are named where a handler failed.
const maxNamedHosts = 3

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return safeText(s)
}

// formatAge is a duration as people say it: the two largest units.
func formatAge(d time.Duration) string {
	d = max(0, d).Truncate(time.Second)
	if days := int(d.Hours()) / 24; days > 0 {
		return fmt.Sprintf("%dd%dh", days, int(d.Hours())%24)
	}
	if d >= time.Hour {
		return strings.TrimSuffix(d.Truncate(time.Minute).String(), "0s")
	}
	return d.String()
}

// roundAge is an age in its largest unit alone: 12m, 3h or 5d.
func roundAge(d time.Duration) string {
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%ds", max(0, int(d.Seconds())))
	case d < time.Hour:
		return fmt.Sprintf("%dm", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", int(d.Hours()))
	}
	return fmt.Sprintf("%dd", int(d.Hours()/24))
}
