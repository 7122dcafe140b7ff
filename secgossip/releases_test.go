package secgossip

import (
	"testing"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

func TestMembersShowTheFullVersionOfADevelopmentBuild(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, old := c.host("a"), c.host("b"), c.host("old")
		setRelease := func(h *host, text string) { h.settings = func(config *Config) { config.Release = text } }
		setRelease(a, "0.2.0-dev.1")
		old.setVersion(wire.ReleaseRequests.MinMinor - 1)
		a.start()
		old.start().join(a)
		for _, step := range []struct{ release, want string }{
			{"0.2.0-dev.2", " 0.2.0-dev.2"}, {"0.2.0-dev.3", " 0.2.0-dev.3"}, {"0.2.0", " 0.2.0"}, {"0-\x1b[2J", ""},
		} {
			setRelease(b, step.release)
			b.start().join(a)
			time.Sleep(10 * time.Second)
			a.node.AwaitMembers(t.Context())
			want := withCurrentVersion("a NOW 0.2.0-dev.1, b NOW" + step.want + ", old 1.9 9.0.0")
			if got := a.versions(); got != want {
				t.Errorf("b runs %q: a shows %q, want %q", step.release, got, want)
			}
			if m, _ := old.node.Member("a"); m.Release != "" {
				t.Errorf("an older node shows the version %q for a development build, want none", m.Release)
			}
			b.crash()
		}
	})
}
