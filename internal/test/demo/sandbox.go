package main

import (
	"cmp"
	"context"
	"errors"
	"os"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// startWithBestSandbox starts the agents. If this host lacks a layer of the sandbox, it names that layer and restarts
// the agents with a reduced sandbox. That is safe here, because the only handlers are the demo's own scripts.
func (c *cluster) startWithBestSandbox(ctx context.Context, n *narrator) error {
	if err := c.start(ctx); err != nil {
		return err
	}
	var list struct{ Handlers []struct{ Degraded string } }
	if err := c.AskJSON(ctx, &list, keeper, c.nodes[0], "handlers"); err != nil {
		return err
	}
	obstacle := ""
	for _, h := range list.Handlers {
		obstacle = cmp.Or(obstacle, h.Degraded)
	}
	switch {
	case obstacle == "":
		c.canRunHandlers = true
		return nil
	case os.Getenv("TEST_MACHINE") == "complete": // see package missing
		return errors.New(obstacle)
	}
	n.printLine("This host cannot run handlers in the %s sandbox. The agent reports:", c.sandbox)
	n.printResult("%s", obstacle)
	if c.sandbox == "reduced" {
		n.printLine("The demo omits the steps that need a handler.")
		return nil
	}
	n.printLine("The demo runs only its own scripts, so it restarts the agents with --handler-sandbox reduced.")
	c.sandbox = "reduced"
	if err := lab.StopAll(c.nodes); err != nil {
		return err
	}
	return c.startWithBestSandbox(ctx, n)
}
