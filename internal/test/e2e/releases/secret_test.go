package releases

import (
	"testing"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// A release has written the secret that a CI system stores. The job then installs the current build.
func TestCISecretOfAReleaseFiresAnEvent(t *testing.T) {
	forReleases(t, releasesWithHistory, func(t *testing.T, c *cluster) {
		old := c.oldCommands
		c.must(old.Init(t.Context(), "releases", "web-1"))
		keeper := c.add("web-1", old.Bin)
		invitation := need(old.Ask(t.Context(), "web-1", keeper, "invite", "client", "ci", "--grant", "event:x"))(c)
		secret := need(old.Run(t.Context(), lab.Command{Args: []string{"enroll", "--out", "-"}, Stdin: invitation}))(c)
		c.upgrade(keeper)

		job := c.PathOf("job")
		need(c.Lab.Run(t.Context(), lab.Command{Args: []string{"--home", job, "enroll"}, Stdin: secret}))(c)
		need(c.Ask(t.Context(), "job", keeper, "event", "--wait=done", "x", "from the job"))(c)
		c.firedPayloads = append(c.firedPayloads, "from the job")
		c.awaitEvents()
	})
}
