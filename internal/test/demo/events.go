package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/test/lab"
)

const (
	greetScript = `#!/bin/sh
echo "Hello $(cat), this is $SERF_SELF_NAME."
`

	recordProgram = "record.sh"

	// recordScript records each run, so that the checks do not rely on the agents' reports. %s is the output folder.
	recordScript = `#!/bin/sh
echo "$SERF_SELF_NAME: uid $(id -u): $SERF_USER_EVENT $(cat)" >>"%s/$SERF_SELF_NAME.txt"
`
)

// showEvent shows that a client receives the output of each host's handler.
func showEvent(ctx context.Context, n *narrator, c *cluster) error {
	n.beginStep(`The client alice fires the event "greet", and sees the output of the handler`,
		"(your own script) that each host runs for it.")
	return c.showGreeting(ctx, n, "world", c.nodes)
}

// showGreeting fires the event "greet" on all hosts, and verifies that exactly the receivers handle it. It does nothing
// if the machine cannot run handlers.
func (c *cluster) showGreeting(ctx context.Context, n *narrator, payload string, receivers []*lab.Node) error {
	if !c.canRunHandlers {
		return nil
	}
	greeting, err := c.showCommand(ctx, n, alice, "event --output greet "+payload, exitSuccess)
	if err != nil {
		return err
	}
	var want []string
	for _, node := range receivers {
		want = append(want, fmt.Sprintf("%s | Hello %s, this is %s.", node.Name, payload, node.Name))
		c.greetings[node.Name] = append(c.greetings[node.Name], payload)
	}
	got := greeting.handlerLines()
	slices.Sort(got)
	if !slices.Equal(got, want) {
		return fmt.Errorf("output of the handlers: got %q, expected %q", got, want)
	}
	for _, node := range c.nodes {
		if err := c.checkRecords(node); err != nil {
			return err
		}
	}
	return lab.CheckRunning(c.nodes)
}

// checkRecords returns an error unless a host has handled exactly its greetings, in order and as the handlers' user.
func (c *cluster) checkRecords(node *lab.Node) error {
	got, err := lab.ReadLines(c.Output(node.Name))
	if err != nil {
		return err
	}
	var want []string
	for _, payload := range c.greetings[node.Name] {
		want = append(want, fmt.Sprintf("%s: uid %d: greet %s", node.Name, c.Handlers.UID, payload))
	}
	if !slices.Equal(got, want) {
		return fmt.Errorf("runs on %s: got %q, expected %q", node.Name, got, want)
	}
	return nil
}

// showMissingGrant shows that a grant for one event does not permit another event.
func showMissingGrant(ctx context.Context, n *narrator, c *cluster) error {
	n.beginStep(`The token of alice allows only the event "greet", so "reboot" is refused.`)
	refusal, err := c.showCommand(ctx, n, alice, "event reboot", exitRefused)
	if err != nil {
		return err
	}
	if want := `needs the grant "event:reboot"`; !strings.Contains(refusal.stderr, want) {
		return fmt.Errorf("event reboot: got %q, expected %q", refusal.stderr, want)
	}
	return lab.Await(ctx, c.checkRunCounts)
}

// checkRunCounts returns an error if an agent has queued or started recordScript for any event except the greetings.
func (c *cluster) checkRunCounts(ctx context.Context) error {
	for _, node := range c.nodes {
		status, err := c.readHandlerStatus(ctx, node, recordProgram)
		if err != nil {
			return err
		}
		if want := (runCounts{Runs: len(c.greetings[node.Name])}); status.runCounts != want {
			return fmt.Errorf("runs on %s: got %+v, expected %+v", node.Name, status.runCounts, want)
		}
	}
	return nil
}
