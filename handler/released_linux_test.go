package handler

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/handler/action"
	"github.com/secgossip/secgossip/handler/internal/runlog"
)

// testdata/1c6d6724 holds the files that a kill of that release has left at releasedKill.
var releasedKill = time.Date(2027, 1, 9, 21, 38, 51, 0, time.UTC)

// newReleasedConfig returns the settings of the agent that has written the files. Its scripts are in dir.
func newReleasedConfig(t *testing.T, dir string) (config Config) {
	for name, choices := range map[string]string{"copy": "one two three", "dump": "shop logs", "purge": ""} {
		spec := newAddressSpec(t, name, name, "true")
		a := spec.findAction(name)
		a.Rule = action.ArgumentRule{}
		if choices != "" {
			a.Rule = action.ArgumentRule{Type: action.Choice, Choices: choices}
		}
		spec.AgentActions.WithUser[name] = a
		config.Specs = append(config.Specs, spec)
	}
	slices.SortFunc(config.Specs, func(a, b Spec) int { return cmp.Compare(a.Name, b.Name) })
	for _, name := range []string{"deploy", "site"} {
		config.Specs = append(config.Specs, Spec{
			Name: "handlers/" + name, Filters: []Filter{{KindUser, name}, {KindValue, name}}, RunsLateEvents: true,
			Program: write(t, filepath.Join(dir, name), "#!/bin/sh\nexit 1\n", 0o755),
		})
	}
	config.Specs = append(config.Specs, mustSpec(t, `member-join=echo "no backend"; exit 3`))
	if _, err := hex.Decode(config.Table.Cluster[:], []byte("cee3ff22acf0c7e547ffc7acc67fa2da")); err != nil {
		t.Fatal(err)
	}
	config.Table.HasRunBefore = true
	return config
}

// The current values of that agent.
var (
	releasedSite = Event{
		Kind: KindValue, Name: "site", Payload: []byte("blue"), Principal: "op",
		EventID: "86314d5103b1962f1061241b031c53df", LTime: 1799530727210,
	}
	releasedDeploy = Event{
		Kind: KindValue, Name: "deploy", Payload: []byte("bad"), Principal: "op",
		EventID: "ec5ec75af2fbe87099888df23d980cde", LTime: 1799530721051,
	}
)

// describeHost returns all that a host reports about its runs.
func describeHost(en *Engine) string {
	var text strings.Builder
	for _, name := range []string{"copy", "dump", "purge", "deploy", "site"} {
		for _, run := range slices.Backward(en.Runs(RunFilter{Name: name}).Runs) {
			fmt.Fprintf(&text, "%s %s %s%s by %s: %s %q", run.JobName, run.Event.KindName(), run.Argument,
				run.Event.Text,
				run.Event.Client, run.State, run.Reason)
			if run.IsDismissed {
				text.WriteString(", dismissed")
			}
			if run.Retries > 0 {
				fmt.Fprintf(&text, ", %d retries", run.Retries)
			}
			text.WriteString("\n")
		}
	}
	for _, run := range listFinishedRuns(en) {
		fmt.Fprintf(&text, "output of %s: %q\n", run.JobName, run.Output.Stdout.String()+run.Output.Stderr.String())
	}
	for _, found := range en.Problems(nil) {
		fmt.Fprintln(&text, found.Code, found.What[strings.Index(found.What, " for "):])
	}
	for _, value := range []Event{releasedDeploy, releasedSite} {
		progress := en.ValueProgress(value)
		fmt.Fprintf(&text, "%s: %d completed, text %s, failure %q, next run %s\n",
			value.Name, progress.Completed, progress.Text, progress.Failure,
			progress.NextRun.UTC().Format(time.TimeOnly))
	}
	return text.String()
}

const releasedHost = `actions/copy user one by op: stopped "stopped by op"
actions/copy user three by op: queued ""
actions/copy user two by op: interrupted ""
actions/dump user shop by op: done ""
actions/dump user logs by op: failed "exit code 2"
actions/purge user  by op: failed "exit code 4", dismissed
handlers/deploy set v1 by op: done ""
handlers/deploy user v2 by op: done ""
handlers/deploy set bad by op: failed "exit code 1", 2 retries
handlers/site set blue by op: done ""
handlers/site user green by op: done ""
output of member-join=...: "no backend\n"
output of actions/dump: "no space\n"
output of handlers/deploy: "deploying bad\n"
output of actions/copy: ""
handler-interrupted  for user:copy two at 2027-01-09T21:38:49Z
handler-failed  for user:dump logs at 2027-01-09T21:38:40Z (exit code 2)
handler-failed  for member-join at 2027-01-09T21:38:39Z (exit code 3)
deploy: 0 completed, text v2, failure "exit code 1", next run 21:39:10
site: 1 completed, text green, failure "", next run 00:00:00
`

func TestFilesOfTheLastReleaseOpenWhole(t *testing.T) {
	needConfinement(t)
	// A kill after the first write of the journal leaves some of the other files in their earlier form.
	for name, earlierFiles := range map[string][]string{
		"no kill":                     nil,
		"kill before both rewrites":   {"values", "failures"},
		"kill before values is new":   {"values"},
		"kill before failures is new": {"failures"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(releasedKill))
				d, scripts := newDisk(t), folder(t)
				restoreFiles := func(names ...string) {
					for _, name := range names {
						content := strings.ReplaceAll(read(t, "testdata/1c6d6724/"+name), "/etc/secgossip/handlers",
							scripts)
						write(t, filepath.Join(d.folder, name), content, 0o600)
					}
				}
				restoreFiles(runlog.FileName, "values", "failures")
				config := newReleasedConfig(t, scripts)
				for start := 1; start <= 3; start++ {
					expected := releasedHost
					if start > 1 && slices.Contains(earlierFiles, "failures") { // only the new file explains the kill
						expected = strings.Replace(expected, "output of actions/copy: \"\"\n", "", 1)
					}
					if got := describeHost(d.launch(t, config)); got != expected {
						t.Fatalf("start %d: got\n%s\nexpected\n%s", start, got, expected)
					}
					synctest.Wait()
					closeEngine(t, d.engine)
					if files := d.readFile("values") + d.readFile("failures"); strings.Contains(files, `"History"`) ||
						strings.Contains(files, `"Why"`) {
						t.Errorf("start %d: got %s, expected the new forms", start, files)
					}
					if start == 1 {
						restoreFiles(earlierFiles...)
					}
				}
				checkReleasedWork(t, d, config)
			})
		})
	}
}

// checkReleasedWork expects that the queued event runs at once, and that only the failed value runs after its pause.
func checkReleasedWork(t *testing.T, d *testDisk, config Config) {
	results := make(chan Result, 10)
	config.OnResult = func(r Result) { results <- r }
	r := d.launch(t, config)
	r.SetValues([]Event{releasedDeploy, releasedSite})
	for id, choice := range map[string]string{
		"8ac7fbef6b86d85ec9051da05dcd5dd9": "two", "928ded626490a15ec9051ddf4070e488": "three",
	} {
		record := d.listRuns(id)[0].Event
		deliver(r, Event{
			Kind: KindUser, Name: "copy", EventID: id, Payload: []byte(choice), Principal: "op", LTime: record.LTime,
			Expires: time.UnixMilli(record.Expires),
		})
	}
	for _, expected := range []string{"three at 21:38:51", "bad at 21:39:10"} {
		result := receive(t, results)
		if got := fmt.Sprintf("%s at %s", result.Text, result.Begin.UTC().Format(time.TimeOnly)); got != expected {
			t.Errorf("got a run for %s, expected %s", got, expected)
		}
	}
	if got := listHistory(r, "deploy"); len(got) != 3 || got[2].Retries != 3 {
		t.Errorf("got the history %+v, expected one run for 4 failed attempts", got)
	}
}
