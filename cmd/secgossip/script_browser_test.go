//go:build unix

package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/internal/test/browser"
)

// cmdBrowse opens a view of a console. All consoles of a script share one tab.
func cmdBrowse(ts *testscript.TestScript, args []string) {
	usage(ts, len(args) == 1 || len(args) == 2, "browse NAME [VIEW]")
	w := stateOf(ts)
	if w.browser == nil {
		profile, err := os.MkdirTemp("", "chromium") // the path of its socket must be short
		ts.Check(err)
		ts.Defer(func() { os.RemoveAll(profile) })
		w.browser, err = browser.Open(profile)
		ts.Check(err)
		ts.Defer(func() { w.browser.Close() }) // each command has reported its error
	}
	cmdWaitFor(ts, []string{args[0] + ".out", "^Open http.*\n"})
	url := strings.Fields(ts.ReadFile(args[0] + ".out"))[1]
	w.browser.Evaluate("window.isOld = true")
	w.browser.Visit(url + "#/" + strings.Join(args[1:], ""))
	w.browser.Await("!window.isOld")
	ts.Check(w.browser.Err())
}

// cmdShows waits for a text on the page. Each run of white space counts as one space.
func cmdShows(ts *testscript.TestScript, args []string) {
	usage(ts, len(args) == 2, "shows SELECTOR RE")
	b := stateOf(ts).browser
	text := fmt.Sprintf(`[...document.querySelectorAll(%q)].map(e => e.innerText).join(' ').replace(/\s+/g, ' ')`, args[0])
	b.Await(fmt.Sprintf("new RegExp(%q).test(%s)", args[1], text))
	ts.Check(b.Err())
}

// cmdAgrees compares a view with the JSON output of the command that has the same source. That command is
// `handlers outcome ID` for changes/ID, and `handlers runs NAME` for jobs/NAME.
func cmdAgrees(ts *testscript.TestScript, args []string) {
	usage(ts, len(args) == 3, "agrees NAME VIEW FILE")
	var printed struct {
		Hosts   []struct{ Node, Verdict string }
		Missing []string
		Runs    []cluster.JobRun
	}
	ts.Check(json.Unmarshal([]byte(ts.ReadFile(args[2])), &printed))
	var rows []string
	cells := `[...row.querySelectorAll('th, .badge')].map(cell => cell.textContent)`
	selector := ".hosts tbody tr"
	if strings.HasPrefix(args[1], "jobs/") {
		selector, printed.Missing = ".job-runs tbody tr", nil
		cells = `[new Date(row.querySelector('time').dateTime).getTime(), row.querySelector('td:last-child a').hash
			.slice(10, 42), ...[...row.querySelectorAll('td:not(:last-child, :has(.state)), .state > *')]
			.map(cell => cell.textContent)]`
	}
	for _, h := range printed.Hosts {
		rows = append(rows, h.Node+" "+h.Verdict)
	}
	for _, node := range printed.Missing {
		rows = append(rows, node+" no answer")
	}
	for _, run := range printed.Runs {
		undone := map[bool]string{true: "left undone"}[run.IsUndone]
		undone += map[bool]string{true: " dismissed"}[run.IsDismissed]
		row := fmt.Sprintln(run.Time.UnixMilli(), run.ID, run.Node, run.Job, run.Client, cmp.Or(run.Argument, "–"),
			run.Result, run.Reason, undone, cmp.Or(run.DurationText(), "–"))
		rows = append(rows, strings.ToLower(strings.Join(strings.Fields(row), " ")))
	}
	if len(rows) == 0 {
		ts.Fatalf("%s has no rows", args[2])
	}
	slices.Sort(rows)
	cmdBrowse(ts, []string{args[0], args[1] + "?runs=1000"})
	b := stateOf(ts).browser
	b.Await(fmt.Sprintf(`[...document.querySelectorAll(%q)].map(row => %s.join(' ').toLowerCase()).sort().join() === %q`,
		selector, cells, strings.Join(rows, ",")))
	ts.Check(b.Err())
}
