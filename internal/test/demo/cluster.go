package main

import (
	"context"
	"fmt"
	"io"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// cluster is the demo cluster. It has three hosts and two clients: alice and the operator.
type cluster struct {
	*lab.Lab
	nodes          []*lab.Node
	aliceGrants    []string
	handlerSpecs   []string // values of --event-handler
	canRunHandlers bool
	greetings      map[string][]string // payloads that each host must have handled, in order
}

const (
	// keeper is the host that issues certificates. Its home also contains the operator, a client with all grants.
	keeper = "web-1"
	// alice is a client with few grants (permissions in its token).
	alice = "alice"
)

func newCluster(l *lab.Lab) *cluster {
	return &cluster{
		Lab:         l,
		nodes:       []*lab.Node{{Name: keeper}, {Name: "web-2"}, {Name: "web-3"}},
		aliceGrants: []string{"event:greet", "members:read", "monitor"},
		greetings:   make(map[string][]string),
	}
}

// setUp creates all files, starts the agents, and waits until each agent lists all hosts as alive.
func (c *cluster) setUp(ctx context.Context, n *narrator) error {
	if err := c.createHomes(ctx); err != nil {
		return err
	}
	if err := c.installHandlers(); err != nil {
		return err
	}
	if err := c.startWithFallback(ctx, n, strict); err != nil {
		return err
	}
	return c.AwaitAlive(ctx, alice, c.nodes)
}

// createHomes creates the homes of the hosts and of alice.
func (c *cluster) createHomes(ctx context.Context) error {
	if err := c.Init(ctx, "demo", keeper); err != nil {
		return err
	}
	for _, node := range c.nodes[1:] {
		if err := c.IssueNode(ctx, keeper, node.Name); err != nil {
			return err
		}
	}
	return c.IssueClient(ctx, keeper, alice, c.aliceGrants...)
}

// start starts the agents. The second and third agent join the first.
func (c *cluster) start(ctx context.Context, mode sandboxMode) error {
	for i, node := range c.nodes {
		node.Flags = []string{"--handler-sandbox", string(mode), "--handler-writable", c.Output(node.Name)}
		for _, spec := range c.handlerSpecs {
			node.Flags = append(node.Flags, "--event-handler", spec)
		}
		if i > 0 {
			node.Flags = append(node.Flags, "--join", c.nodes[0].Gossip)
		}
		if err := c.Start(ctx, node); err != nil {
			return err
		}
	}
	return nil
}

// lastLines is the number of log lines per agent that are shown when the demo fails.
const lastLines = 15

// showLogs prints the end of each agent's log.
func (c *cluster) showLogs(out io.Writer) {
	for _, node := range c.nodes {
		lines, err := lab.ReadLines(c.Log(node.Name))
		if err != nil {
			continue // the agent was never started
		}
		fmt.Fprintf(out, "the log of %s ends:\n", node.Name)
		for _, line := range lines[max(0, len(lines)-lastLines):] {
			fmt.Fprintf(out, "  %s\n", line)
		}
	}
}
