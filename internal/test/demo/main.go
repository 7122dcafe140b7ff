// Command demo demonstrates secgossip on one host. It starts a cluster of three agents, fires an event that
// runs a handler on each, shows rejected traffic and calls, and rotates the gossip key. It then deploys a broken
// release, and rolls it back.
//
// It drives the secgossip program as an operator would and verifies each result. It exits with 1 if a result
// is wrong. It removes all its files, even after a failure or an interrupt.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

// demoTimeout limits the whole demo, which takes less than ten seconds on an idle machine.
const demoTimeout = 3 * time.Minute

// run runs the demo and returns the exit code: 0 for success, 1 for a failure, or 2 for a usage error.
func run(args []string, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet("demo", flag.ContinueOnError)
	flags.SetOutput(stderr)
	bin := flags.String("bin", "bin/secgossip", "the secgossip `program` to show")
	if err := flags.Parse(args); errors.Is(err, flag.ErrHelp) {
		return 0
	} else if err != nil || flags.NArg() > 0 {
		return 2
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	// Catch SIGPIPE, so that a closed pipe, as with head(1), causes a write error and the demo can clean up.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	ctx, cancel := context.WithTimeoutCause(ctx, demoTimeout, fmt.Errorf("not done after %s", demoTimeout))
	defer cancel()

	if err := runDemo(ctx, *bin, stdout, stderr); err != nil {
		fmt.Fprintf(stderr, "demo: %v\n", err)
		return 1
	}
	return 0
}

// runDemo creates the demo's files, runs the steps and cleans up.
func runDemo(ctx context.Context, bin string, stdout, stderr io.Writer) (err error) {
	begun := time.Now()
	if bin, err = filepath.Abs(bin); err != nil {
		return err
	}
	if _, err := os.Stat(bin); err != nil {
		return fmt.Errorf("%w (`make demo` builds it)", err)
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	n := &narrator{output: stdout, fail: fail}
	f, err := newFolder(bin, grantedFile)
	if err != nil {
		return err
	}
	c := newCluster(f)
	err = runSteps(ctx, n, c)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx) // report the cause, not the resulting error
	} else if err != nil {
		c.showLogs(stderr)
	}
	err = errors.Join(err, lab.StopAll(c.nodes), f.removeFolders())
	if err != nil {
		return err
	}
	n.printLine("The three agents left one after another; the folder and %s are gone. %.1f seconds.", f.writableDir, time.Since(begun).Seconds())
	return context.Cause(ctx)
}

// runSteps runs the steps of the demo. Each step verifies the claims that it prints.
func runSteps(ctx context.Context, n *narrator, c *cluster) error {
	n.printLine("Three agents run on this host. All their files are in %s.", c.Path)
	if err := startCluster(ctx, n, c); err != nil {
		return err
	}
	type step func(context.Context, *narrator, *cluster) error
	steps := []step{fireFirst, sendUnauthenticatedTraffic, callWithoutRights, fireUngranted, rotate, fireAgain, deploy}
	if !c.canRunHandlers {
		steps = []step{sendUnauthenticatedTraffic, callWithoutRights, fireUngranted, rotate}
	}
	for _, step := range steps {
		if err := step(ctx, n, c); err != nil {
			return err
		}
	}
	return nil
}

// startCluster creates the homes and starts the agents.
func startCluster(ctx context.Context, n *narrator, c *cluster) error {
	if err := c.makeHomes(ctx); err != nil {
		return err
	}
	if err := c.startWithBestSandbox(ctx, n); err != nil {
		return err
	}
	if err := c.AwaitAlive(ctx, memo, c.nodes); err != nil {
		return err
	}
	n.beginStep("`init` created the cluster and its keeper web-1. `pki issue` created web-2, web-3 and the client memo,")
	n.printLine("which may fire the event memresponse and list members. Each agent lists all three nodes as alive:")
	for _, node := range c.nodes {
		n.printResult("%s  gossip %s  rpc %s", node.Name, node.Gossip, node.RPC)
	}
	return nil
}

func fireFirst(ctx context.Context, n *narrator, c *cluster) error {
	n.beginStep("memo fires an event: secgossip event memresponse xcxx. The handler on each node writes:")
	if err := c.fire(ctx, "memresponse", "xcxx"); err != nil {
		return err
	}
	return c.showOutputs(ctx, n)
}

func fireAgain(ctx context.Context, n *narrator, c *cluster) error {
	n.beginStep("memo fires again, now encrypted with epoch 2: secgossip event memresponse still-here")
	if err := c.fire(ctx, "memresponse", "still-here"); err != nil {
		return err
	}
	return c.showOutputs(ctx, n)
}

// epochs is the output of `keys list`.
type epochs struct {
	Epochs []epoch `json:"epochs"`
}

type epoch struct {
	Number  uint64 `json:"number"`
	Primary bool   `json:"primary"`
	HeldBy  int    `json:"held_by"`
}

// rotate replaces epoch 1 with epoch 2.
func rotate(ctx context.Context, n *narrator, c *cluster) error {
	if err := c.awaitEpoch(ctx, epoch{Number: 1, Primary: true, HeldBy: len(c.nodes)}); err != nil {
		return err
	}
	n.beginStep("The operator rotates the gossip key: secgossip keys rotate")
	var done struct {
		Epoch, Previous uint64
		Using           int
		Missing         []string
		Removed         bool
		Took            int64 `json:"duration_ms"`
	}
	if err := c.AskJSON(ctx, &done, keeper, c.nodes[0], "keys", "rotate"); err != nil {
		return err
	}
	if done.Epoch != 2 || done.Previous != 1 || done.Using != len(c.nodes) || len(done.Missing) > 0 || !done.Removed {
		return fmt.Errorf("rotation: got %+v, want epoch 2 after 1, in use on %d nodes, and 1 removed", done, len(c.nodes))
	}
	if err := c.awaitEpoch(ctx, epoch{Number: 2, Primary: true, HeldBy: len(c.nodes)}); err != nil {
		return err
	}
	n.printResult("after %d ms all %d nodes use epoch 2 and none has epoch 1; keys list shows numbers, never keys", done.Took, done.Using)
	return nil
}
