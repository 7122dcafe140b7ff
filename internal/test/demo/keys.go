package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// keyNumber is the number of a gossip key.
type keyNumber uint64

const (
	firstKey         keyNumber = 1
	keyAfterRotation keyNumber = 2
	keyAfterEviction keyNumber = 3
)

// keyList is the output of `keys list`.
type keyList struct {
	Keys []gossipKey `json:"epochs"`
}

type gossipKey struct {
	Number    keyNumber `json:"number"`
	IsPrimary bool      `json:"primary"`
	HeldBy    int       `json:"held_by"`
}

// showRotation shows that all hosts replace the gossip key, and that events arrive afterwards.
func showRotation(ctx context.Context, n *narrator, c *cluster) error {
	if err := c.awaitOnlyKey(ctx, c.nodes, firstKey); err != nil {
		return err
	}
	n.beginStep("The operator rotates the gossip key, which encrypts the traffic between",
		"hosts, and events still arrive.")
	if _, err := c.showCommand(ctx, n, keeper, "keys rotate", exitSuccess); err != nil {
		return err
	}
	if err := c.awaitOnlyKey(ctx, c.nodes, keyAfterRotation); err != nil {
		return err
	}
	return c.showGreeting(ctx, n, "again", c.nodes)
}

// awaitOnlyKey waits until each of the hosts uses the given gossip key, and holds no other key.
func (c *cluster) awaitOnlyKey(ctx context.Context, nodes []*lab.Node, number keyNumber) error {
	want := []gossipKey{{Number: number, IsPrimary: true, HeldBy: len(nodes)}}
	return lab.Await(ctx, func(ctx context.Context) error {
		for _, node := range nodes {
			got, err := c.listKeys(ctx, node)
			if err != nil {
				return err
			}
			if !slices.Equal(got, want) {
				return fmt.Errorf("gossip keys of %s: got %+v, expected %+v", node.Name, got, want)
			}
		}
		return nil
	})
}

// checkKeyWithheld returns an error if a host holds the given gossip key.
func (c *cluster) checkKeyWithheld(ctx context.Context, node *lab.Node, number keyNumber) error {
	keys, err := c.listKeys(ctx, node)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(keys, func(key gossipKey) bool { return key.Number == number }) {
		return fmt.Errorf("gossip keys of %s: got %+v, expected no key %d", node.Name, keys, number)
	}
	return nil
}

// listKeys returns the gossip keys of a host. It uses the host's local socket, because clients refuse an evicted host.
func (c *cluster) listKeys(ctx context.Context, node *lab.Node) ([]gossipKey, error) {
	out, err := c.Run(ctx, lab.Command{Args: []string{"--home", c.PathOf(node.Name), "keys", "list", "--json"}})
	if err != nil {
		return nil, err
	}
	var list keyList
	if err := json.Unmarshal([]byte(out), &list); err != nil {
		return nil, err
	}
	return list.Keys, nil
}
