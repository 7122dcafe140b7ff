package releases

import (
	"errors"
	"regexp"
	"testing"

	"github.com/secgossip/secgossip/internal/test/firstkeeper"
	"github.com/secgossip/secgossip/internal/test/lab"
)

// A keeper refuses a whole enrollment list that has an unknown grant, so the list has a stand-in for audit:read.
func TestKeeperWithoutTheAuditGrantStillEvictsInvitedClients(t *testing.T) {
	t.Parallel()
	c := newClusterWith(t, fifteenth)
	c.Passphrase = firstkeeper.Create(t, "releases", c.PathOf("web-1"))
	keeper := c.add("web-1", "")
	c.must(c.IssueKeeper(t.Context(), "web-1", "web-2"))
	older := c.addAgent("web-2", c.oldCommands.Bin, true)
	c.must(c.AwaitAlive(t.Context(), "web-1", c.nodes))
	invite := func(inviter, name, grant string) {
		invitation, err := c.Ask(t.Context(), inviter, keeper,
			"invite", "client", name, "--grant", "members:read", "--grant", grant)
		c.must(err)
		enroll := lab.Command{Args: []string{"--home", c.PathOf(name), "enroll"}, Stdin: invitation}
		_, err = c.Lab.Run(t.Context(), enroll)
		c.must(err)
	}
	invite("web-1", "eve", "audit:read")
	invite("web-1", "bob", "token:mint")
	invite("bob", "guest", "members:read")

	c.ask(older, "evict", "client", "bob", "--with-invited")
	c.checkRefused("guest", keeper)

	_, err := c.Ask(t.Context(), "eve", older, "members")
	hint := regexp.MustCompile("too old for the audit:read grant.*may have been evicted")
	refusal, ok := errors.AsType[*lab.CommandError](err)
	if !ok || refusal.Code != 4 || !hint.MatchString(refusal.Stderr) {
		t.Errorf("got %v, want exit code 4 and a hint that matches %q", err, hint)
	}
}
