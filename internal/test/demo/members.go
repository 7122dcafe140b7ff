package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// showMembers lists the hosts.
func showMembers(ctx context.Context, n *narrator, c *cluster) error {
	n.beginStep("All three hosts are alive.")
	list, err := c.showCommand(ctx, n, alice, "members", exitSuccess)
	if err != nil {
		return err
	}
	return checkAllAlive(list.stdout, c.nodes)
}

// checkAllAlive returns an error unless the table of members shows exactly these hosts as alive, at their addresses.
func checkAllAlive(table string, nodes []*lab.Node) error {
	var expected []string
	for _, node := range nodes {
		expected = append(expected, node.Name, node.Gossip, "alive")
	}
	if !slices.Equal(strings.Fields(table), expected) {
		return fmt.Errorf("members printed %q, expected the words %q", table, expected)
	}
	return nil
}

// showEviction shows that an evicted host receives neither the next gossip key nor events, although its agent runs.
func showEviction(ctx context.Context, n *narrator, c *cluster) error {
	remaining := c.nodes[:2]
	stolen := c.nodes[2]
	n.beginStep("If web-3 is stolen, one command locks it out, so that it gets neither the",
		"new gossip key nor any more events.")
	if _, err := c.showCommand(ctx, n, keeper, "evict "+stolen.Name, exitSuccess); err != nil {
		return err
	}
	for _, node := range remaining {
		if err := c.awaitEvicted(ctx, node, stolen.Name); err != nil {
			return err
		}
	}
	if err := c.awaitOnlyKey(ctx, remaining, keyAfterEviction); err != nil {
		return err
	}
	if err := c.showGreeting(ctx, n, "friends", remaining); err != nil {
		return err
	}
	return c.checkKeyWithheld(ctx, stolen, keyAfterEviction)
}

// awaitEvicted waits until an agent lists the named host as evicted.
func (c *cluster) awaitEvicted(ctx context.Context, at *lab.Node, name string) error {
	return lab.Await(ctx, func(ctx context.Context) error {
		members, err := c.Members(ctx, alice, at)
		if err != nil {
			return err
		}
		if !slices.Contains(members, lab.Member{Name: name, Status: "evicted"}) {
			return fmt.Errorf("%s lists %v, expected %s as evicted", at.Name, members, name)
		}
		return nil
	})
}
