package crashes

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

var (
	seed      = flag.Uint64("seed", 21, "seed of the random steps")
	stepCount = flag.Int("steps", 16, "number of random steps")
)

// TestCommandsReportWhatHappened stops, kills and starts three real agents at random, and compares the output of
// `event --wait=done` with the lines that their handlers write. It covers what internal/test/sim replaces: processes,
// signals, the sandbox and the kernel. The seed determines the steps, but not their timing.
func TestCommandsReportWhatHappened(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	c, random := newCluster(t, 3), rand.New(rand.NewPCG(*seed, 0))
	for step := range *stepCount {
		n := c.nodes[random.IntN(len(c.nodes))]
		switch choice := random.IntN(6); {
		case !n.IsRunning():
			c.must(c.Start(t.Context(), n))
		case choice == 0:
			c.must(n.Stop())
		case choice == 1:
			c.must(n.Kill())
		default:
			c.fireAndCompare(n)
		}
		t.Logf("after step %d, %s runs: %t", step+1, n.Name, n.IsRunning())
	}
	for _, n := range c.nodes {
		if !n.IsRunning() {
			c.must(c.Start(t.Context(), n))
		}
	}
	c.must(lab.AwaitFor(t.Context(), 2*time.Minute, c.checkReported))
}

// fireAndCompare fires an event, and checks the state of each host and the exit code.
func (c *cluster) fireAndCompare(at *lab.Node) {
	out, err := c.Ask(c.Context(), c.nodes[0].Name, at, "--json", "event", "--ttl=1h", "--wait=done:2s", "x")
	var report struct {
		ID    string `json:"event_id"`
		Hosts []struct{ Node, State string }
	}
	if problem := json.Unmarshal([]byte(out), &report); problem != nil {
		c.Fatalf("event at %s printed %q, want JSON: %v", at.Name, out, errors.Join(err, problem))
	}
	c.acceptedIDs = append(c.acceptedIDs, report.ID)
	done := 0
	for _, h := range report.Hosts {
		if h.State == "done" && c.hasRun(h.Node, report.ID) {
			done++
		} else if h.State == "done" || h.State == "no handler" {
			c.Errorf("event reports %q for %s on %s, want a state that fits the handler's output", h.State, report.ID, h.Node)
		}
	}
	if (err == nil) != (done == len(c.nodes)) {
		c.Errorf("event printed %s and ended with %v, want success exactly if all hosts are done", out, err)
	}
}

func (c *cluster) hasRun(node, id string) bool {
	ids, err := lab.ReadLines(c.Output(node))
	c.must(err)
	return slices.Contains(ids, id)
}

// checkReported returns an error until each host has run each event once. If a kill has prevented a run,
// `handlers outcome` must report that.
func (c *cluster) checkReported(ctx context.Context) error {
	for _, n := range c.nodes {
		if _, twice := c.countRuns(n); twice > 0 {
			return lab.MarkFinal(fmt.Errorf("%s has run %d events twice, want none", n.Name, twice))
		}
		for _, id := range c.acceptedIDs {
			if c.hasRun(n.Name, id) {
				continue
			}
			_, err := c.Ask(ctx, c.nodes[0].Name, n, "handlers", "outcome", id)
			if refusal, ok := errors.AsType[*lab.CommandError](err); !ok || refusal.Code != 1 {
				return fmt.Errorf("%s has not run %s, and handlers outcome ended with %v, want exit code 1", n.Name, id, err)
			}
		}
	}
	return nil
}
