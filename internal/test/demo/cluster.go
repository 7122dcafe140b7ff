package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// cluster is the demo cluster. It has three nodes and two clients: memo, and the keeper's operator.
type cluster struct {
	*folder
	nodes          []*lab.Node
	firedPayloads  []string // payloads of the fired events, in order
	sandbox        string   // value of --handler-sandbox
	canRunHandlers bool
}

// Names of the homes that contain a client. The keeper's home contains the operator.
const (
	keeper = "web-1"
	memo   = "memo"
)

func newCluster(f *folder) *cluster {
	return &cluster{folder: f, sandbox: "strict", nodes: []*lab.Node{{Name: keeper}, {Name: "web-2"}, {Name: "web-3"}}}
}

// makeHomes creates the homes of the nodes and of the client named "memo", and the files that handlers write.
func (c *cluster) makeHomes(ctx context.Context) error {
	if err := c.Init(ctx, "demo", keeper); err != nil {
		return err
	}
	for _, node := range c.nodes[1:] {
		if err := c.IssueNode(ctx, keeper, node.Name); err != nil {
			return err
		}
	}
	for _, node := range c.nodes {
		if err := c.Handlers.Create(c.Output(node.Name)); err != nil {
			return err
		}
	}
	return c.IssueClient(ctx, keeper, memo, "event:memresponse", "members:read")
}

// start starts the agents. The second and third agent join the first.
func (c *cluster) start(ctx context.Context) error {
	for i, node := range c.nodes {
		node.Flags = []string{
			"--event-handler", c.Program("handler.sh"),
			"--event-handler", "user=" + c.Program("tell.sh"),
			"--event-handler", "set:deploy,user:deploy=" + c.Program("deploy.sh"),
			"--handler-sandbox", c.sandbox,
			"--handler-writable", c.writableDir,
			"--handler-writable", c.Output(node.Name),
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

// awaitEpoch waits until want is the keeper's only epoch (generation of the gossip key).
func (c *cluster) awaitEpoch(ctx context.Context, want epoch) error {
	return lab.Await(ctx, func(ctx context.Context) error {
		var got epochs
		if err := c.AskJSON(ctx, &got, keeper, c.nodes[0], "keys", "list"); err != nil {
			return err
		}
		if !slices.Equal(got.Epochs, []epoch{want}) {
			return fmt.Errorf("keys list: got %+v, want %+v alone", got.Epochs, want)
		}
		return nil
	})
}
