package releases

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// runsSettings has a job without a name, and an idempotent job. Each job has its own output, because jobs that write to
// the same file wait for each other.
const runsSettings = `handlers:
  - {on: ['user:good', 'user:bad', 'user:slow', 'user:queued'], timeout: 10m, run: %[1]s, writable: [%[2]s]}
  - {on: ['user:again'], name: again, idempotent: 'yes', timeout: 10m, run: %[1]s, writable: [%[3]s]}
`

// runsScript logs the name and the id of its event. Only the first runs for "slow" and "again" never finish.
const runsScript = `#!/bin/sh
output=%[1]s
[ "$SERF_USER_EVENT" != again ] || output=%[2]s
echo "$SERF_USER_EVENT $SECGOSSIP_EVENT_ID" >> $output
case $SERF_USER_EVENT in
bad) exit 1;;
slow|again) [ "$(grep -c "^$SERF_USER_EVENT" $output)" != 1 ] || exec sleep 600;;
esac
`

// The release is killed with a done, a failed, a running, a queued and a running idempotent job. The current build is
// killed once more, after it has converted the files.
func TestRunsOfAReleaseSurviveTheUpgrade(t *testing.T) {
	forReleases(t, releases, func(t *testing.T, c *cluster) {
		old, plain, idempotent := c.oldCommands, c.Output("plain"), c.Output("idempotent")
		c.must(old.Init(t.Context(), "releases", "web-1"))
		c.must(errors.Join(c.Handlers.Create(plain), c.Handlers.Create(idempotent)))
		c.must(c.WriteProgram("job.sh", fmt.Sprintf(runsScript, plain, idempotent)))
		settings := fmt.Sprintf(runsSettings, c.Program("job.sh"), plain, idempotent)
		c.must(appendText(c.PathOf("web-1/config.yaml"), settings))
		host := &lab.Node{Name: "web-1", Bin: old.Bin, Flags: []string{"--profile", "local"}}
		c.must(c.Start(t.Context(), host))
		fire := []string{"event", "--coalesce=false"}
		if slices.Contains(releasesThatWait, c.release) {
			fire = append(fire, "--no-wait")
		}
		var runs []string
		for _, name := range []string{"good", "bad", "slow", "again", "queued"} {
			_, err := old.Ask(t.Context(), "web-1", host, append(fire, name)...)
			c.must(err)
			if name != "queued" {
				runs = append(runs, name)
				c.awaitRuns(runs)
			}
		}

		c.must(host.Kill())
		host.Bin = ""
		c.must(c.Start(t.Context(), host))
		runs = append(runs, "again")
		noResult := []string{"unknown", "restarted"}
		want := map[string][]string{"good": noResult, "bad": noResult, "slow": noResult, "again": {"done"}}
		if slices.Contains(releasesWithValues, c.release) { // no earlier release stores results
			want["good"], want["bad"], want["slow"] = []string{"done"}, []string{"failed"}, []string{"restarted"}
		}
		if slices.Contains(releasesWithBacklog, c.release) {
			runs = append(runs, "queued")
			want["queued"] = []string{"done"}
		}
		ids := c.awaitRuns(runs)
		for range 2 {
			for name, verdicts := range want {
				c.awaitVerdict(host, ids[name], verdicts)
			}
			c.must(host.Kill())
			c.must(c.Start(t.Context(), host))
		}
		c.ask(host, "event", "--wait=done", "good")
		c.awaitRuns(append(runs, "good"))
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

// awaitRuns waits until the outputs have exactly the runs for these event names, and returns the id for each name.
func (c *cluster) awaitRuns(want []string) (ids map[string]string) {
	c.Helper()
	ids = make(map[string]string)
	c.must(lab.Await(c.Context(), func(context.Context) error {
		plain, plainErr := lab.ReadLines(c.Output("plain"))
		idempotent, idempotentErr := lab.ReadLines(c.Output("idempotent"))
		if err := errors.Join(plainErr, idempotentErr); err != nil {
			return err
		}
		var got []string
		for _, line := range slices.Concat(plain, idempotent) {
			name, id, _ := strings.Cut(line, " ")
			got = append(got, name)
			ids[name] = id
		}
		if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
			return fmt.Errorf("got the runs %q, want %q", got, want)
		}
		return nil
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
