package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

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

// deploy rolls out a release, shows that a broken release reaches only one host, and rolls back.
func deploy(ctx context.Context, n *narrator, c *cluster) error {
	n.beginStep("The operator deploys host by host: secgossip set --rolling 1 deploy %s", goodRelease)
	if err := c.setRelease(ctx, n, 0, "--rolling=1", goodRelease); err != nil {
		return err
	}
	if err := c.checkReleases(ctx, goodRelease, goodRelease, goodRelease); err != nil {
		return err
	}
	n.beginStep("A broken release stops at the first host: secgossip set --rolling 1 deploy %s", brokenRelease)
	if err := c.setRelease(ctx, n, 1, "--rolling=1", brokenRelease); err != nil {
		return err
	}
	if err := c.checkReleases(ctx, "failed "+brokenRelease, goodRelease, goodRelease); err != nil {
		return err
	}
	n.beginStep("The operator rolls back: secgossip set --wait deploy %s", goodRelease)
	if err := c.setRelease(ctx, n, 0, "--wait", goodRelease); err != nil {
		return err
	}
	return c.checkReleases(ctx, goodRelease, goodRelease, goodRelease)
}

// setRelease runs `secgossip set`, checks its exit code and prints its output. It omits the hints.
func (c *cluster) setRelease(ctx context.Context, n *narrator, wantCode int, flag, release string) error {
	out, err := c.Ask(ctx, keeper, c.nodes[0], "set", flag, "deploy", release)
	code := 0
	if failure, ok := errors.AsType[*lab.CommandError](err); ok {
		// In a terminal, the progress comes before the table, and the error comes after it.
		stderr, _, _ := strings.Cut(failure.Stderr, "secgossip: hint:")
		lastLine := strings.LastIndexByte(strings.TrimSpace(stderr), '\n') + 1
		code, out = failure.Code, stderr[:lastLine]+out+stderr[lastLine:]
	} else if err != nil {
		return err
	}
	if code != wantCode {
		return fmt.Errorf("set %s deploy %s: got exit code %d, want %d:\n%s", flag, release, code, wantCode, out)
	}
	for line := range strings.Lines(out) {
		n.printResult("%s", strings.TrimSuffix(line, "\n"))
	}
	return nil
}

// checkReleases waits until the value is goodRelease, and the latest run on each host is as wanted.
func (c *cluster) checkReleases(ctx context.Context, want ...string) error {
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
			return fmt.Errorf("get deploy: got %s and %q, want %s and %q", value.Value, got, goodRelease, want)
		}
		return nil
	})
}
