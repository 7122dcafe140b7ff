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

// largeTags returns tags of about the maximum total size.
func largeTags(role string) map[string]string {
	all := map[string]string{"role": role}
	for i := range 10 {
		all[fmt.Sprint("notes-", i)] = strings.Repeat(fmt.Sprint(i), 397)
	}
	return all
}

// tagsOf returns the tags that a host knows for another host.
func (h *host) tagsOf(other *host) map[string]string {
	m, _ := h.node.members.Get(other.name)
	return m.Tags
}

// Tags that exceed memberlist's metadata must reach all members, also through other members and after a
// change.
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

		// d cannot reach b, so it fetches the tags from a.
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

// If the full tags of a member cannot be fetched, its short tags are still known. The member runs an older
// version, because newer versions also send tags in packets.
func TestShortTagsAreKnownWithoutTheRest(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		var cut atomic.Bool
		a.settings = func(config *Config) { config.Network = datagramsOnly{config.Network, &cut} }
		b.settings = func(config *Config) {
			config.Tags, config.version = largeTags("web"), &wire.Version{Minor: wire.PayloadParts.MinMinor - 1}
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
