//go:build unix

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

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

// cmdAgrees compares the page of an event with the output of `event --wait=done --json`. Both must list the same hosts
// with the same words. The page may show success only if each host has succeeded or has no handler.
func cmdAgrees(ts *testscript.TestScript, args []string) {
	usage(ts, len(args) == 2, "agrees NAME FILE")
	var printed struct {
		EventID string `json:"event_id"`
		Hosts   []struct{ Node, State string }
	}
	ts.Check(json.Unmarshal([]byte(ts.ReadFile(args[1])), &printed))
	cmdBrowse(ts, []string{args[0], "changes/" + printed.EventID})
	hasSuccess, hasOther := false, false
	for _, h := range printed.Hosts {
		row := regexp.QuoteMeta(h.Node + " " + strings.ToUpper(h.State[:1]) + h.State[1:])
		cmdShows(ts, []string{".hosts tbody :is(th, .badge)", `(^| )` + row + `( |$)`})
		hasSuccess = hasSuccess || h.State == "done"
		hasOther = hasOther || (h.State != "done" && h.State != "no handler")
	}
	b := stateOf(ts).browser
	b.Await(fmt.Sprint("document.querySelectorAll('.hosts tbody tr').length === ", len(printed.Hosts)))
	b.Await(fmt.Sprint("Boolean(document.querySelector('.heading .good')) === ", hasSuccess && !hasOther))
	ts.Check(b.Err())
}
