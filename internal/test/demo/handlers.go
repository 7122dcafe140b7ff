package main

import (
	"context"
	"fmt"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// installHandlers writes the demo's scripts, and creates the file that the handlers of each host may write.
func (c *cluster) installHandlers() error {
	for _, handler := range []struct{ name, filter, script string }{
		{"greet.sh", "user:greet", greetScript},
		{recordProgram, "user:greet,user:reboot", fmt.Sprintf(recordScript, c.PathOf("output"))},
		{snoopProgram, "user:snoop", fmt.Sprintf(snoopScript, c.Path)},
		{"deploy.sh", "set:deploy,user:deploy", deployScript},
	} {
		if err := c.WriteProgram(handler.name, handler.script); err != nil {
			return err
		}
		c.handlerSpecs = append(c.handlerSpecs, handler.filter+"="+c.Program(handler.name))
	}
	for _, node := range c.nodes {
		if err := c.Handlers.Create(c.Output(node.Name)); err != nil {
			return err
		}
	}
	return nil
}

// handlerStatus is an entry in the output of `handlers`.
type handlerStatus struct {
	Program  string
	Degraded string   // reason why the handler cannot run
	Missing  []string // layers of the sandbox
	runCounts
}

// runCounts holds the numbers of a handler's runs, by state.
type runCounts struct{ Waiting, Running, Runs, Failures, Dropped int }

// readHandlerStatus returns the status of a script of the demo on a host.
func (c *cluster) readHandlerStatus(ctx context.Context, at *lab.Node, name string) (handlerStatus, error) {
	var list struct{ Handlers []handlerStatus }
	if err := c.AskJSON(ctx, &list, keeper, at, "handlers"); err != nil {
		return handlerStatus{}, err
	}
	for _, status := range list.Handlers {
		if status.Program == c.Program(name) {
			return status, nil
		}
	}
	return handlerStatus{}, fmt.Errorf("%s does not list the handler %s", at.Name, name)
}
