package secgossip

import (
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// largeTags are all that a node may have.
func largeTags(role string) map[string]string {
	all := map[string]string{"role": role}
	for i := range 10 {
		all[fmt.Sprint("notes-", i)] = strings.Repeat(fmt.Sprint(i), 397)
	}
	return all
}

// tagsOf are those that a host knows of another.
func (h *host) tagsOf(other *host) map[string]string {
	m, _ := h.node.members.Get(other.name)
	return m.Tags
}

// Tags that memberlist has no room for come all the same, also by way of others and after a change.
func TestLargeTagsReachEveryMember(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b"), c.host("d")
		all := largeTags("web")
		b.settings = func(config *Config) { config.Tags = all }
		a.start()
		b.start().join(a)
		c.settle()
		if got := a.tagsOf(b); !maps.Equal(got, all) || CheckTags(all) != nil {
			t.Errorf("a knows %d of %d tags", len(got), len(all))
		}
		if got := b.tagsOf(b); !maps.Equal(got, all) {
			t.Errorf("b knows %d of its own tags", len(got))
		}

		// d does not reach b, and fetches them from a.
		c.net.Block(b.addr.Addr(), d.addr.Addr())
		c.net.Block(d.addr.Addr(), b.addr.Addr())
		d.start().join(a)
		time.Sleep(time.Minute)
		if got := d.tagsOf(b); !maps.Equal(got, all) {
			t.Errorf("d knows %d of %d tags", len(got), len(all))
		}
		c.net.Heal()

		changed := largeTags("db")
		if _, err := b.node.UpdateTags(map[string]string{"role": "db"}, nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		for _, h := range []*host{a, b, d} {
			if got := h.tagsOf(b); !maps.Equal(got, changed) {
				t.Errorf("%s knows the role %q after a change", h.name, got["role"])
			}
		}
	})
}

// A member that nobody can fetch them from is there with its short tags, and others are not bothered
// without end. It is of an earlier version: later ones give them by packets too.
func TestShortTagsAreKnownWithoutTheRest(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		var cut atomic.Bool
		a.settings = func(config *Config) { config.Network = datagramsOnly{config.Network, &cut} }
		b.settings = func(config *Config) {
			config.Tags, config.version = largeTags("web"), &wire.Version{Minor: wire.PayloadParts.Since - 1}
		}
		a.start()
		b.start().join(a)
		c.settle()
		cut.Store(true)
		if _, err := b.node.UpdateTags(map[string]string{"role": "db", "zone": "1"}, nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if got, want := a.tagsOf(b), map[string]string{"role": "db", "zone": "1"}; !maps.Equal(got, want) {
			t.Errorf("a knows %v, want %v", got, want)
		}
		cut.Store(false)
		time.Sleep(2 * time.Minute)
		if got := a.tagsOf(b); len(got) != 12 {
			t.Errorf("a knows %d tags when it reaches b again, want all", len(got))
		}
	})
}
