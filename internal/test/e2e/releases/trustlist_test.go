package releases

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/firstkeeper"
	"github.com/secgossip/secgossip/internal/test/lab"
)

// One host runs a release while the operator signs a trust list. The command and `status` name this host. It stays a member,
// gets the new gossip key and loses no event.
func TestAgentWithoutTrustListsStaysAMember(t *testing.T) {
	forReleases(t, earlyReleases, func(t *testing.T, c *cluster) {
		c.Passphrase = firstkeeper.Create(t, "releases", c.PathOf("web-0"))
		c.must(c.BackUpRoot(t.Context(), "web-0"))
		for _, name := range []string{"web-1", "web-2"} {
			c.must(c.IssueNode(t.Context(), "web-0", name))
		}
		stolen := c.addAgent("web-0", "", true)
		own, older := c.addAgent("web-1", "", true), c.addAgent("web-2", c.oldCommands.Bin, true)
		c.must(c.AwaitAlive(t.Context(), "web-0", c.nodes))

		said, err := c.EvictStolen(t.Context(), own, "web-0", time.Now())
		refusal, ok := errors.AsType[*lab.CommandError](err)
		if !ok || refusal.Code != 5 || !strings.Contains(said, "web-2  too old for trust lists: it may still accept the attacker") {
			t.Fatalf("got %q (%v), want exit code 5 and that web-2 is too old", said, err)
		}
		t.Logf("%s%s", said, refusal.Stderr)
		c.nodes = c.nodes[1:]
		c.must(c.AwaitAlive(t.Context(), "web-1", c.nodes))
		for _, at := range c.nodes {
			c.fire(c.Lab, at, "after the list, at "+at.Name, "--wait")
		}
		c.ask(own, "keys", "rotate")
		// An older client refuses the agent until the new keeper has renewed the agent's certificate.
		c.must(lab.AwaitFor(t.Context(), 3*time.Minute, func(ctx context.Context) error {
			_, err := c.oldCommands.Ask(ctx, "web-1", older, "members")
			return err
		}))
		c.fire(c.oldCommands, older, "with the new key", "--wait")
		c.awaitEvents()
		c.checkRefused("web-0", own)
		const warning = "too old for trust lists, and may still accept the attacker: web-2"
		if said, _ := c.Ask(t.Context(), "web-1", own, "status"); !strings.Contains(said, warning) {
			t.Errorf("status says %q, want %q", said, warning)
		}

		c.must(stolen.Stop())
		c.upgrade(older)
		c.must(lab.Await(t.Context(), func(ctx context.Context) error {
			if _, err := os.Stat(c.PathOf("web-2/state/trust-lists")); err != nil {
				return err
			}
			if said, _ := c.Ask(ctx, "web-1", own, "status"); strings.Contains(said, warning) {
				return fmt.Errorf("after the upgrade status says %q", said)
			}
			return nil
		}))
	})
}
