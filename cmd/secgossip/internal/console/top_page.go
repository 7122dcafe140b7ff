// Package console presents the cluster: the pages of status, top and ui, and the output of runs during a wait.
package console

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/parse/sanitize"
	"github.com/secgossip/secgossip/secgossip"
)

// TopPage renders one screen of `top`.
type TopPage struct {
	View          cluster.Snapshot
	Now           time.Time
	Width, Height int // terminal size; height 0 means unlimited
	firstMember   int // index of the first visible member
}

// HandleKey scrolls the member list. It returns false if the key quits top.
func (p *TopPage) HandleKey(key string) bool {
	step := max(1, p.Height/3)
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
	p.firstMember = max(0, min(p.firstMember, len(p.View.Members)-1))
	return true
}

// Lines returns the lines of the page, cut to its width and height.
func (p TopPage) Lines() []string {
	head := slices.Concat(p.headLines(), []string{"", "GOSSIP KEY: " + p.keyText()}, p.valueLines())
	forMembers := len(p.View.Members) + 1 // including the heading
	events := p.changeLines(max(p.Height, 1+maxPipedChanges))
	if p.Height > 0 {
		// Events get a third of the remaining lines, or more if the members need fewer lines.
		left := max(0, p.Height-len(head)-2)
		events = events[:min(len(events), max(left/3, left-forMembers))]
		forMembers = left - len(events)
	}
	all := append(append(head, ""), p.memberLines(forMembers)...)
	if len(events) > 0 {
		all = append(append(all, ""), events...)
	}
	if p.Height > 0 {
		all = all[:min(len(all), p.Height)]
	}
	for i, line := range all {
		all[i] = term.CutToWidth(sanitize.DisarmCICommands(line), p.Width)
	}
	return all
}

// keyText returns the age of the gossip key, and the number of hosts that use the key.
func (p TopPage) keyText() string {
	keys := p.View.Health.Keys
	if keys.PrimaryEpoch == 0 {
		return cmp.Or(p.View.KeysNote, "none yet")
	}
	age, unconfirmed := time.Duration(keys.AgeSeconds)*time.Second+p.Now.Sub(p.View.SeenAt), keys.ListUnconfirmed()
	text := fmt.Sprintf("number %d for %s, used by %d of %d hosts",
		keys.PrimaryEpoch, formatAge(age), len(keys.Nodes)-len(unconfirmed), len(keys.Nodes))
	if len(unconfirmed) > 0 {
		text += "; not confirmed: " + cluster.JoinFewHosts(unconfirmed)
	}
	return text
}

func (p TopPage) headLines() []string {
	h := p.View.Health
	title := fmt.Sprintf("%s at %s: %s", term.SafeText(h.Cluster), term.SafeText(h.Node), membersText(h.Members))
	if p.View.MembersNote != "" {
		title = "HEALTH: " + p.View.MembersNote
	}
	lines := []string{title}
	if failure := p.View.DescribeFailure(p.Now); failure != "" {
		return append(lines,
			fmt.Sprintf("NO ANSWER for %s: %s", formatAge(p.Now.Sub(p.View.SeenAt)), term.SafeText(failure)))
	}
	if calm := h.SummaryText(); calm != "" && p.View.MembersNote == "" {
		lines = append(lines, calm)
	}
	word, problems := "WARNING: ", p.View.ListWarnings()
	if len(problems) == 0 {
		word, problems = "TO DO: ", h.Advice
	}
	for _, problem := range problems[:min(len(problems), maxProblems)] {
		text := word + term.SafeText(strings.ReplaceAll(problem.Description, "`", ""))
		lines = append(lines, term.Wrap(text, p.Width, problemLines)...)
	}
	lines = append(lines, p.failedRunLines()...)
	if more := len(problems) - maxProblems; more > 0 {
		return append(lines, fmt.Sprintf("... and %d more. For the full list and hints, run secgossip status", more))
	}
	if len(problems) > 0 {
		return append(lines, "For hints, run secgossip status")
	}
	return lines
}

const (
	// maxProblems limits the problems on the page, to leave room for members and events.
	maxProblems = 3
	// problemLines is the maximum number of lines for one problem.
	problemLines = 2
)

// failedRunLines returns the last output lines of failed jobs. The runs share their room, because the cause
// of a failure is often not in the last line. A taller terminal gets more lines.
func (p TopPage) failedRunLines() (lines []string) {
	runs, room := p.View.FailedRuns[:min(len(p.View.FailedRuns), maxProblems)], maxProblems*max(2, (p.Height-16)/8)
	for _, run := range runs {
		limit := room/len(runs) - 1
		lines = append(lines, fmt.Sprintf("%s, %s, %s:", term.JoinHosts(run.Nodes), run.Event, run.Result))
		output := strings.Split(run.Output, "\n")
		for _, line := range output[max(0, len(output)-limit):] {
			lines = append(lines, "    "+line)
		}
	}
	return lines
}

// memberLines returns a heading and as many members as fit into height, starting at firstMember.
func (p TopPage) memberLines(height int) []string {
	if height <= 0 {
		return nil
	}
	if p.View.MembersNote != "" {
		return []string{"HOSTS: " + p.View.MembersNote}
	}
	shown, below := p.View.Members, 0
	if more := len(shown) - (height - 1); more > 0 {
		from := min(p.firstMember, more)
		shown, below = shown[from:from+height-1], more-from
	}
	// The least important columns come last, because a narrow terminal cuts them off.
	rows := [][]string{{"NODE", "STATUS", "ADDRESS", "RTT", "TAGS", "VERSION", "KEY", "PATH"}}
	values := p.View.Values[:min(len(p.View.Values), maxValueColumns)]
	const firstValueColumn = 2
	rows[0] = slices.Insert(rows[0], firstValueColumn, lists.Convert(values, func(v cluster.WatchedValue) string {
		return strings.ToUpper(term.SafeText(v.Name))
	})...)
	for _, m := range shown {
		status := m.Status
		if m.State == string(secgossip.StateAway) && status == string(secgossip.StatusLeft) {
			status = m.State // the member is expected to return
		}
		if !m.Since.IsZero() && !cluster.IsLive(m.Status) {
			status += " for " + roundAge(p.Now.Sub(m.Since))
		}
		if m.IsFlapping {
			status += ", flapping"
		}
		rtt := "-"
		if m.RTT != nil {
			rtt = fmt.Sprintf("%.1f ms", *m.RTT*1000)
		}
		cells := lists.Convert(values, func(v cluster.WatchedValue) string { return valueCell(v, m.Name) })
		rows = append(rows, slices.Insert([]string{
			term.Shorten(term.SafeText(m.Name), maxCellWidth), term.SafeText(status),
			m.Address(), rtt, term.Shorten(term.SafeText(TagText(m.Tags)), maxCellWidth),
			term.OrDash(m.Release), fmt.Sprint(m.Epoch), term.OrDash(m.Path),
		}, firstValueColumn, cells...))
	}
	lines := tableLines(rows)
	if below > 0 && height > 2 {
		lines[len(lines)-1] = fmt.Sprintf("... %d more below", below+1)
	}
	return lines
}

// maxCellWidth limits the columns for names and tags, so that the other columns stay visible.
const maxCellWidth = 32

// formatAge formats a duration with its two largest units.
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

// roundAge formats a duration with only its largest unit, as in 12m, 3h or 5d.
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

// TagText formats tags as "k=v,k=v", sorted by name.
func TagText(tags map[string]string) string {
	pairs := lists.Convert(slices.Sorted(maps.Keys(tags)), func(name string) string { return name + "=" + tags[name] })
	return strings.Join(pairs, ",")
}
