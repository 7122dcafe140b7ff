package main

import (
	"context"
	"errors"
	"os"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// sandboxMode is a value of --handler-sandbox.
type sandboxMode string

const (
	strict  sandboxMode = "strict"
	reduced sandboxMode = "reduced"
)

// startWithFallback starts the agents. If a required layer of the sandbox is missing, it prints the reason and restarts
// the agents with a reduced sandbox. That is safe here, because the only handlers are the demo's own scripts.
func (c *cluster) startWithFallback(ctx context.Context, n *narrator, mode sandboxMode) error {
	if err := c.start(ctx, mode); err != nil {
		return err
	}
	// All handlers have the same settings, so one status is enough.
	status, err := c.readHandlerStatus(ctx, c.nodes[0], recordProgram)
	if err != nil {
		return err
	}
	if status.Degraded == "" {
		c.canRunHandlers = true
		return nil
	}
	if os.Getenv("TEST_MACHINE") == "complete" { // see package missing
		return errors.New(status.Degraded)
	}
	n.printLine("")
	n.printLine("This machine cannot run handlers in the %s sandbox. The agent reports:", mode)
	n.printLine("%s", status.Degraded)
	if mode == reduced {
		n.printLine("The demo skips everything that needs a handler.")
		return nil
	}
	n.printLine("The demo runs only its own scripts, so it uses --handler-sandbox reduced.")
	if err := lab.StopAll(c.nodes); err != nil {
		return err
	}
	return c.startWithFallback(ctx, n, reduced)
}
