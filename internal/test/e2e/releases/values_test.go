package releases

import (
	"errors"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/firstkeeper"
	"github.com/secgossip/secgossip/internal/test/lab"
)

func TestAgentWithoutValuesIsNamedAndStillRunsEvents(t *testing.T) {
	forReleases(t, earlyReleases, func(t *testing.T, c *cluster) {
		c.Passphrase = firstkeeper.Create(t, "releases", c.PathOf("web-1"))
		c.must(c.IssueNode(t.Context(), "web-1", "web-2"))
		own, older := c.addAgent("web-1", "", true), c.addAgent("web-2", c.oldCommands.Bin, true)
		c.must(c.AwaitAlive(t.Context(), "web-1", c.nodes))

		_, err := c.Ask(t.Context(), "web-1", own, "set", "release", "v1")
		if refusal, ok := errors.AsType[*lab.CommandError](err); !ok || refusal.Code != 5 || !strings.Contains(refusal.Stderr, "ignores values: web-2") {
			t.Errorf("set: got %v, want exit code 5 and that web-2 ignores values", err)
		}
		if got, err := c.Ask(t.Context(), "web-1", own, "--timeout", "5s", "get", "release"); !strings.Contains(got, "older version") {
			t.Errorf("get: got %q (%v), want that web-2 has an older version", got, err)
		}
		c.fire(c.Lab, own, "after a value", "--wait")
		c.fire(c.oldCommands, older, "at the older agent", "--wait")
		c.awaitEvents()
	})
}
