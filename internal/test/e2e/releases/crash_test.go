package releases

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// kills is the number of killed agents per release. It is odd, so that there is a single median.
const kills = 7

// Signing and verifying failure reports must not delay the detection of a crash.
func TestCrashIsSeenAsSoonAsWithTheFirstRelease(t *testing.T) {
	if !*testsAllReleases {
		t.Skip("`make releases` runs this comparison")
	}
	t.Parallel() // it waits for two minutes
	was, is := newCluster(t), newCluster(t)
	was.startTenAgents(was.oldCommands.Bin)
	is.startTenAgents("")
	var before, now []time.Duration
	for i := range kills {
		before = append(before, was.measureCrashDetection(i+1))
		now = append(now, is.measureCrashDetection(i+1))
	}
	slices.Sort(before)
	slices.Sort(now)
	load, _ := os.ReadFile("/proc/loadavg")
	t.Logf("a crash is seen by nine others after %v, with the first release after %v; load %s", now, before, load)
	if now, before := now[kills/2], before[kills/2]; now > before*105/100 {
		t.Errorf("a crash is seen after %v, with the first release after %v", now, before)
	}
}

// startTenAgents starts a cluster of ten agents with the program bin.
func (c *cluster) startTenAgents(bin string) {
	c.Helper()
	c.must(c.oldCommands.Init(c.Context(), "releases", "web-1"))
	for i := range 10 {
		n := &lab.Node{Name: fmt.Sprintf("web-%d", i+1), Bin: bin, Flags: []string{"--profile", "lan"}}
		if i > 0 {
			c.must(c.oldCommands.IssueNode(c.Context(), "web-1", n.Name))
			n.Flags = append(n.Flags, "--retry-join", c.nodes[0].Gossip)
		}
		c.must(c.Start(c.Context(), n))
		c.nodes = append(c.nodes, n)
	}
	c.must(c.AwaitAlive(c.Context(), "web-1", c.nodes))
}

// measureCrashDetection kills an agent and returns the time until all other agents have marked it as failed.
// It then restarts the agent.
func (c *cluster) measureCrashDetection(number int) time.Duration {
	c.Helper()
	victim := c.nodes[number]
	failed, joined := c.countLoggedEvents("member-failed", victim), c.countLoggedEvents("member-join", victim)
	begun := time.Now()
	c.must(victim.Kill())
	c.await("member-failed", victim, failed)
	took := time.Since(begun)
	c.must(c.Start(c.Context(), victim))
	c.await("member-join", victim, joined)
	return took
}

// await waits until every other agent has logged the event about a node more often than in before.
func (c *cluster) await(event string, about *lab.Node, before map[string]int) {
	c.Helper()
	c.must(lab.AwaitFor(c.Context(), time.Minute, func(context.Context) error {
		for name, count := range c.countLoggedEvents(event, about) {
			if count <= before[name] {
				return fmt.Errorf("%s was not told %s %s", name, event, about.Name)
			}
		}
		return nil
	}))
}

// countLoggedEvents returns how often each other agent has logged the event about a node.
func (c *cluster) countLoggedEvents(event string, about *lab.Node) map[string]int {
	c.Helper()
	all := make(map[string]int)
	for _, n := range c.nodes {
		if n != about {
			log, err := os.ReadFile(c.Log(n.Name))
			c.must(err)
			all[n.Name] = strings.Count(string(log), "event="+event+" node="+about.Name+" ")
		}
	}
	return all
}
