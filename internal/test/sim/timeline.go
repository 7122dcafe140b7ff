//go:build linux

package sim

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// timeline holds everything that has happened in a run.
type timeline struct {
	begunAt    time.Time
	lines      []line
	violations []violation
	tally      tally
}

type line struct {
	offset   time.Duration
	text     string
	isDetail bool
}

// violation describes a broken promise.
type violation struct{ Check, Text string }

func (v violation) String() string { return v.Check + ": " + v.Text }

func (t *timeline) logf(format string, args ...any) {
	t.lines = append(t.lines, line{time.Since(t.begunAt), fmt.Sprintf(format, args...), false})
}

// detailf adds a line that only the flag -details shows.
func (t *timeline) detailf(format string, args ...any) {
	t.lines = append(t.lines, line{time.Since(t.begunAt), fmt.Sprintf(format, args...), true})
}

// failf records the first violation of each check. The run continues, so that a frequent fault hides no other fault.
func (t *timeline) failf(check, format string, args ...any) {
	if !slices.ContainsFunc(t.violations, func(v violation) bool { return v.Check == check }) {
		t.violations = append(t.violations, violation{check, fmt.Sprintf(format, args...)})
		t.logf("VIOLATION of %v", t.violations[len(t.violations)-1])
	}
}

func (t *timeline) printLines(to io.Writer, hasDetails bool) {
	out := bufio.NewWriter(to)
	defer out.Flush()
	for _, l := range t.lines {
		if hasDetails || !l.isDetail {
			fmt.Fprintf(out, "%s  %s\n", formatOffset(l.offset), l.text)
		}
	}
}

// formatOffset returns a text such as "day 3 00:02:07.250".
func formatOffset(d time.Duration) string {
	return fmt.Sprintf("day %d %s", d/day, time.Time{}.Add(d).Format("15:04:05.000"))
}

// compactText returns JSON or an error on one line, without quotes.
func compactText(text string) string {
	if !utf8.ValidString(text) {
		return fmt.Sprintf("(%d bytes)", len(text))
	}
	return strings.Join(strings.Fields(strings.ReplaceAll(text, `"`, "")), " ")
}
