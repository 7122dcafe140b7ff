package siege

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// BenchmarkRestartWithBacklog restarts an agent while 100,000 events wait for a handler that hangs. It reports the peak
// of the resident memory of each process, from its start until all events are queued again.
func BenchmarkRestartWithBacklog(b *testing.B) {
	for range b.N {
		restartWithBacklog(b)
	}
}

func restartWithBacklog(b *testing.B) {
	b.Setenv("GOGC", "") // agents inherit the setting that speeds up a compiler
	c := newCluster(b, 1)
	node := c.nodes[0]
	c.must(c.WriteProgram("hang.sh", "#!/bin/sh\nexec sleep 100000\n"))
	node.Flags = append(node.Flags, "--event-handler", "user:purge="+c.Program("hang.sh"), "--handler-timeout", "1h")
	c.startAll()
	const linesPerCommand = 10_000
	for first := 0; first < *hangEvents; first += linesPerCommand {
		var lines strings.Builder
		for i := first; i < min(first+linesPerCommand, *hangEvents); i++ {
			fmt.Fprintf(&lines, "purge /articles/%d\n", i)
		}
		args := []string{"--home", c.PathOf(keeper), "--rpc-addr", node.RPC, "event", "--stdin"}
		_, err := c.Run(b.Context(), lab.Command{Args: args, Stdin: lines.String()})
		c.must(err)
	}
	c.awaitWaiting(node, *hangEvents-1) // the first event is running
	c.must(node.Kill())

	start := time.Now()
	c.must(c.Start(b.Context(), node))
	c.awaitWaiting(node, *hangEvents-2) // the first event was interrupted
	b.ReportMetric(time.Since(start).Seconds(), "s-to-queue")
	runner, network := c.readPeakMemory(node.PID()), c.readPeakMemory(node.NetworkPID())
	b.ReportMetric(runner, "MiB-runner")
	b.ReportMetric(network, "MiB-network")
	b.ReportMetric(runner+network, "MiB-both")
	c.must(node.Kill()) // an orderly stop would wait for the handler
}

// awaitWaiting waits until the only handler of a node has this number of events in its queue.
func (c *cluster) awaitWaiting(node *lab.Node, want int) {
	c.b.Helper()
	c.must(lab.AwaitFor(c.b.Context(), 2*time.Minute, func(ctx context.Context) error {
		var status struct{ Handlers []struct{ Waiting int } }
		if err := c.AskJSON(ctx, &status, keeper, node, "handlers"); err != nil {
			return err
		}
		if len(status.Handlers) != 1 || status.Handlers[0].Waiting != want {
			return fmt.Errorf("got the queues %v, want one queue with %d events", status.Handlers, want)
		}
		return nil
	}))
}

// readPeakMemory returns the highest resident memory of a process since its start, in MiB.
func (c *cluster) readPeakMemory(pid int) float64 {
	c.b.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	c.must(err)
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kibibytes float64
	_, err = fmt.Sscan(rest, &kibibytes)
	c.must(err)
	return kibibytes / 1024
}
