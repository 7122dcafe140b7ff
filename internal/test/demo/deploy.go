package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/secgossip/secgossip/internal/test/lab"
)

const (
	goodRelease   = "v1.2.3"
	brokenRelease = "v1.3.0"

	// deployScript stands for a program that starts a release and checks its health.
	deployScript = `#!/bin/sh
read -r release
if [ "$release" = ` + brokenRelease + ` ]; then echo "cannot open the database"; exit 1; fi
`
)

// showBrokenRelease deploys a good release silently, and then shows that a broken release reaches only one host.
func showBrokenRelease(ctx context.Context, n *narrator, c *cluster) error {
	if _, err := c.Ask(ctx, keeper, c.nodes[0], "set", "--rolling", "1", "deploy", goodRelease); err != nil {
		return err
	}
	if err := c.awaitReleases(ctx, goodRelease, goodRelease, goodRelease); err != nil {
		return err
	}
	n.beginStep("The operator upgrades the hosts one by one from release "+goodRelease+", but the",
		"broken "+brokenRelease+" stops at the first host.")
	if _, err := c.showCommand(ctx, n, keeper, "set --rolling 1 deploy "+brokenRelease, exitFailure); err != nil {
		return err
	}
	return c.awaitReleases(ctx, "failed "+brokenRelease, goodRelease, goodRelease)
}

// showRollback shows that all hosts run the good release again.
func showRollback(ctx context.Context, n *narrator, c *cluster) error {
	n.beginStep("The cluster's release is still " + goodRelease + ", so setting it again rolls web-1 back.")
	if _, err := c.showCommand(ctx, n, keeper, "set deploy "+goodRelease, exitSuccess); err != nil {
		return err
	}
	return c.awaitReleases(ctx, goodRelease, goodRelease, goodRelease)
}

// awaitReleases waits until the value is goodRelease, and the latest run on each host is as wanted.
func (c *cluster) awaitReleases(ctx context.Context, want ...string) error {
	return lab.Await(ctx, func(ctx context.Context) error {
		var value struct {
			Value string
			Hosts []struct {
				Value       string
				FailedValue string `json:"failed_value"`
			}
		}
		if err := c.AskJSON(ctx, &value, keeper, c.nodes[0], "get", "deploy"); err != nil {
			return err
		}
		var got []string
		for _, host := range value.Hosts {
			if host.FailedValue != "" {
				host.Value = "failed " + host.FailedValue
			}
			got = append(got, host.Value)
		}
		if value.Value != goodRelease || !slices.Equal(got, want) {
			return fmt.Errorf("get deploy: got %s and %q, expected %s and %q", value.Value, got, goodRelease, want)
		}
		return nil
	})
}
