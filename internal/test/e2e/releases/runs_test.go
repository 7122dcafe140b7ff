package releases

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// runsSettings has a job without a name, and an idempotent job. Each run logs its event's name and id. The events
// "slow" and "again" run until the gate exists.
const runsSettings = `handlers:
  - {on: ['user:good', 'user:bad', 'user:slow', 'user:queued'], run: %[1]s, writable: [%[2]s]}
  - {on: ['user:again'], name: again, idempotent: 'yes', run: %[1]s, writable: [%[2]s]}
`

const runsScript = `#!/bin/sh
echo "$SERF_USER_EVENT $SECGOSSIP_EVENT_ID" >> %[1]s
case $SERF_USER_EVENT in
bad) exit 1;;
slow|again) until grep -q gate %[1]s; do sleep 0.1; done;;
esac
`

// The release is killed with a done, a failed, a running, a queued and a running idempotent job. The current build is
// killed once more, after it has converted the files.
func TestRunsOfAReleaseSurviveTheUpgrade(t *testing.T) {
	forReleases(t, releases, func(t *testing.T, c *cluster) {
		old, output := c.oldCommands, c.Output("web-1")
		c.must(old.Init(t.Context(), "releases", "web-1"))
		c.must(c.Handlers.Create(output))
		c.must(c.WriteProgram("job.sh", fmt.Sprintf(runsScript, output)))
		c.must(appendText(c.PathOf("web-1/config.yaml"), fmt.Sprintf(runsSettings, c.Program("job.sh"), output)))
		host := &lab.Node{Name: "web-1", Bin: old.Bin, Flags: []string{"--profile", "local"}}
		c.must(c.Start(t.Context(), host))
		var runs []string
		for _, name := range []string{"good", "bad", "slow", "again", "queued"} {
			_, err := old.Ask(t.Context(), "web-1", host, "event", "--coalesce=false", name)
			c.must(err)
			if name != "queued" {
				runs = append(runs, name)
				c.awaitRuns(output, runs)
			}
		}

		c.must(host.Kill())
		c.must(appendText(output, "gate\n"))
		host.Bin = ""
		c.must(c.Start(t.Context(), host))
		want := map[string][]string{"good": {"done"}, "bad": {"failed"}, "slow": {"restarted"}, "again": {"done"}}
		if !slices.Contains(releasesWithValues, c.release) { // no earlier release stores results
			want["good"], want["bad"] = []string{"unknown", "restarted"}, []string{"unknown", "restarted"}
			want["slow"] = []string{"unknown", "restarted"}
		}
		runs = append(runs, "gate", "again")
		if slices.Contains(releasesWithValues, c.release) { // no earlier release keeps queued events
			runs = append(runs, "queued")
			want["queued"] = []string{"done"}
		}
		ids := c.awaitRuns(output, runs)
		for range 2 {
			for name, verdicts := range want {
				c.awaitVerdict(host, ids[name], verdicts)
			}
			c.must(host.Kill())
			c.must(c.Start(t.Context(), host))
		}
		c.ask(host, "event", "--wait=done", "good")
		c.awaitRuns(output, append(runs, "good"))
	})
}

func appendText(path, text string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = file.WriteString(text)
	return err
}

// awaitRuns waits until the output has exactly the runs for these event names, and returns the id for each name.
func (c *cluster) awaitRuns(output string, want []string) (ids map[string]string) {
	c.Helper()
	ids = make(map[string]string)
	c.must(lab.Await(c.Context(), func(context.Context) error {
		lines, err := lab.ReadLines(output)
		var got []string
		for _, line := range lines {
			name, id, _ := strings.Cut(line, " ")
			got = append(got, name)
			ids[name] = id
		}
		if err == nil && !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
			err = fmt.Errorf("got the runs %q, want %q", got, want)
		}
		return err
	}))
	return ids
}

// awaitVerdict waits until `handlers outcome` shows one of the verdicts.
func (c *cluster) awaitVerdict(at *lab.Node, id string, want []string) {
	c.Helper()
	c.must(lab.Await(c.Context(), func(ctx context.Context) error {
		got, err := c.Ask(ctx, "web-1", at, "handlers", "outcome", id) // only a success has exit code 0
		if !slices.ContainsFunc(strings.Fields(got), func(word string) bool { return slices.Contains(want, word) }) {
			return fmt.Errorf("got %q (%v) for event %s, want one of %q", got, err, id, want)
		}
		return nil
	}))
}
