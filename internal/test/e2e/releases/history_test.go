package releases

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/lab"
)

func TestHistoryAgentsAndTemporaryHostsOfAReleaseSurviveTheUpgrade(t *testing.T) {
	forReleases(t, releasesWithHistory, func(t *testing.T, c *cluster) {
		old := c.oldCommands
		c.filter = "user:x,set:x"
		c.must(old.Init(t.Context(), "releases", "web-1"))
		c.must(old.IssueNode(t.Context(), "web-1", "web-2"))
		c.must(os.WriteFile(c.PathOf("web-2/config.yaml"), []byte("tag: {secgossip.temporary: 'yes'}\n"), 0o600))
		keeper, temporary := c.add("web-1", old.Bin), c.add("web-2", old.Bin)
		c.must(c.AwaitAlive(t.Context(), "web-1", c.nodes))
		_, err := old.Run(t.Context(), lab.Command{Args: []string{
			"--home", c.PathOf("web-1"), "pki", "issue", "client", "alice", "--grant", "admin", "--out", c.PathOf("alice"),
			"--rpc-addr", temporary.RPC + ",web-1@" + keeper.RPC,
		}})
		c.must(err)
		c.setValue(old, keeper, "first-text")
		c.setValue(old, keeper, "second-text")
		c.ask(keeper, "event", "--no-wait", "past-event")

		// No other agent runs, so all answers come from the disk of the keeper, which is alice's second agent.
		c.must(temporary.Kill())
		c.upgrade(keeper)
		got, err := c.Lab.Run(t.Context(), lab.Command{Args: []string{"--home", c.PathOf("alice"), "get", "--history", "x"}})
		if err != nil || !strings.Contains(got, "first-text") {
			t.Errorf("got the history %q (%v), want first-text in it", got, err)
		}
		c.awaitOutput(keeper, "past-event", "top", "--json")
		c.must(lab.Await(t.Context(), func(ctx context.Context) error {
			got, _ := c.Ask(ctx, "web-1", keeper, "status") // a silent host causes exit code 5
			if want := "temporary hosts web-2"; !strings.Contains(got, want) {
				return fmt.Errorf("status prints %q, want %q in it", got, want)
			}
			return nil
		}))
	})
}
