package releases

import (
	"testing"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// A release has written the secret that a CI system stores. The job then installs the current build.
func TestCISecretOfAReleaseFiresAnEvent(t *testing.T) {
	t.Run("issued", func(t *testing.T) {
		forReleases(t, releasesWithSecrets, func(t *testing.T, c *cluster) {
			old := c.oldCommands
			c.must(old.Init(t.Context(), "releases", "web-1"))
			keeper := c.add("web-1", old.Bin)
			secret := need(old.Run(t.Context(), lab.Command{Args: []string{
				"--home", c.PathOf("web-1"), "pki", "issue", "client", "ci", "--grant", "event:x", "--out", "-",
			}}))(c)
			c.checkSecret(keeper, secret)
		})
	})
	t.Run("invited", func(t *testing.T) {
		forReleases(t, releasesWithInvitedSecrets, func(t *testing.T, c *cluster) {
			old := c.oldCommands
			c.must(old.Init(t.Context(), "releases", "web-1"))
			keeper := c.add("web-1", old.Bin)
			invitation := need(old.Ask(t.Context(), "web-1", keeper, "invite", "client", "ci", "--grant", "event:x"))(c)
			enroll := lab.Command{Args: []string{"enroll", "--out", "-"}, Stdin: invitation}
			c.checkSecret(keeper, need(old.Run(t.Context(), enroll))(c))
		})
	})
}

// checkSecret upgrades the keeper, and fires an event with the secret and the current build.
func (c *cluster) checkSecret(keeper *lab.Node, secret string) {
	c.Helper()
	c.upgrade(keeper)
	need(c.Lab.Run(c.Context(), lab.Command{Args: []string{"--home", c.PathOf("job"), "enroll"}, Stdin: secret}))(c)
	need(c.Ask(c.Context(), "job", keeper, "event", "--wait=done", "x", "from the job"))(c)
	c.firedPayloads = append(c.firedPayloads, "from the job")
	c.awaitEvents()
}
