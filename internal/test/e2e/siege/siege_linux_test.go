// Package siege measures how real agents behave under unauthenticated traffic from one host: junk packets and
// thousands of connections. Members and clients keep working meanwhile.
//
// The package contains only benchmarks, because they take minutes. `make siege` and `make bench` run them.
// They check the claims that do not depend on the speed of the machine: no false failures, answered calls and
// bounded memory. All other results are reported as metrics.
package siege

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

// program is the binary that all benchmarks share.
var program lab.Binary

func TestMain(m *testing.M) { os.Exit(program.Run(m)) }

// keeper is the name of the first node. Its home contains the operator's client.
const keeper = "web-1"

// cluster holds the agents of a benchmark.
type cluster struct {
	*lab.Lab
	b     *testing.B
	nodes []*lab.Node // nodes that have joined or are about to join
}

// newCluster creates the homes of size nodes. The cluster is removed when the benchmark ends.
func newCluster(b *testing.B, size int) *cluster {
	b.Helper()
	c := &cluster{Lab: program.ForTest(b, "siege"), b: b}
	c.must(c.Init(b.Context(), "siege", keeper))
	for i := range size {
		node := &lab.Node{Name: fmt.Sprintf("web-%d", i+1), Flags: []string{"--profile", "lan"}}
		c.nodes = append(c.nodes, node)
		if i > 0 {
			c.must(c.IssueNode(b.Context(), keeper, node.Name))
		}
	}
	return c
}

// must fails the benchmark if err is not nil.
func (c *cluster) must(err error) {
	c.b.Helper()
	if err != nil {
		c.b.Fatal(err)
	}
}

// tail returns the last lines of a node's log, or nil if the node was never started.
func (c *cluster) tail(node *lab.Node, most int) []string {
	lines, _ := lab.ReadLines(c.Log(node.Name))
	return lines[max(0, len(lines)-most):]
}

// startAll starts the agents and waits until all list each other as alive.
func (c *cluster) startAll() {
	c.b.Helper()
	for i, node := range c.nodes {
		if i > 0 {
			node.Flags = append(node.Flags, "--retry-join", c.nodes[0].Gossip)
		}
		c.must(c.Start(c.b.Context(), node))
	}
	c.must(c.AwaitAlive(c.b.Context(), keeper, c.nodes))
}

// logPosition holds the number of lines in each node's log at one moment.
type logPosition map[*lab.Node]int

func (c *cluster) markLogs() logPosition {
	m := make(logPosition)
	for _, node := range c.nodes {
		lines, err := lab.ReadLines(c.Log(node.Name))
		c.must(err)
		m[node] = len(lines)
	}
	return m
}

// logSince returns the lines that a node has logged after a position. The result is unreliable if the node
// has restarted, because that truncates its log.
func (c *cluster) logSince(m logPosition, node *lab.Node) []string {
	c.b.Helper()
	lines, err := lab.ReadLines(c.Log(node.Name))
	c.must(err)
	return lines[min(m[node], len(lines)):]
}

// failures returns the log lines after a position that mark a node other than gone as failed.
func (c *cluster) failures(m logPosition, gone *lab.Node) (lines []string) {
	c.b.Helper()
	for _, node := range c.nodes {
		if node == gone {
			continue
		}
		for _, line := range c.logSince(m, node) {
			if strings.Contains(line, "event=member-failed") && (gone == nil || !strings.Contains(line, "node="+gone.Name+" ")) {
				lines = append(lines, node.Name+": "+line)
			}
		}
	}
	return lines
}

// measureDetection kills an agent and returns the time until the last other agent has marked it as failed. It
// then restarts the agent.
func (c *cluster) measureDetection(victim *lab.Node) time.Duration {
	c.b.Helper()
	m := c.markLogs()
	killed := time.Now()
	c.must(victim.Kill())
	var last time.Duration
	c.must(lab.AwaitFor(c.b.Context(), 2*time.Minute, func(context.Context) error {
		last = 0
		for _, node := range c.nodes {
			if node == victim {
				continue
			}
			at, found := failedAt(c.logSince(m, node), victim)
			if !found {
				return fmt.Errorf("%s has not noticed that %s is gone", node.Name, victim.Name)
			}
			last = max(last, at.Sub(killed))
		}
		return nil
	}))
	if wrong := c.failures(m, victim); len(wrong) > 0 {
		c.b.Errorf("while %s was away others were called failed: %q", victim.Name, wrong)
	}
	c.must(c.Start(c.b.Context(), victim))
	c.must(c.AwaitAlive(c.b.Context(), keeper, c.nodes))
	return last
}

// failedAt returns the timestamp of the first log line that marks a node as failed. It uses the timestamp in
// the log, because polling may lag on a busy machine.
func failedAt(lines []string, victim *lab.Node) (time.Time, bool) {
	for _, line := range lines {
		if !strings.Contains(line, "event=member-failed node="+victim.Name+" ") {
			continue
		}
		text, _, _ := strings.Cut(strings.TrimPrefix(line, "time="), " ")
		if at, err := time.Parse(time.RFC3339Nano, text); err == nil {
			return at, true
		}
	}
	return time.Time{}, false
}

// median returns the median of all.
func median(all []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(all))[len(all)/2]
}
