package secgossip

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/rpcauth"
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

// setVersion makes a host run protocol version 1.minor from its next start.
func (h *host) setVersion(minor uint8) {
	h.settings = func(config *Config) {
		config.version = &wire.Version{Minor: minor, Release: wire.Release{minor, 0, 0}}
	}
}

// versions returns the members of a host and their versions, as in "a 1.1, b 1.0".
func (h *host) versions() string {
	var all []string
	for _, m := range h.node.Members() {
		all = append(all, strings.TrimSpace(m.Name+" "+m.Protocol+" "+m.Release))
	}
	return strings.Join(all, ", ")
}

// withCurrentVersion replaces NOW in text with the protocol version of this program.
func withCurrentVersion(text string) string {
	return strings.ReplaceAll(text, "NOW", fmt.Sprintf("1.%d", wire.Minor))
}

// awaitVersions waits up to 30 seconds until a host shows these versions. A restarted node needs some seconds
// to rejoin.
func (h *host) awaitVersions(when, want string) {
	h.c.t.Helper()
	for range 30 {
		if h.versions() == want {
			return
		}
		time.Sleep(time.Second)
	}
	h.c.t.Fatalf("%s: %s sees %q, want %q", when, h.name, h.versions(), want)
}

// heldBack returns the host's messages about features that need upgrades, joined into one string.
func (h *host) heldBack() string {
	return strings.Join(slices.Sorted(maps.Keys(h.node.Info()["held_back"])), "; ")
}

func TestNodeKnowsTheVersionOfEachMember(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b"), c.host("d")
		a.settings = func(config *Config) { config.Release = "0.9.1" }
		b.setVersion(0)
		a.start()
		b.start().join(a)
		d.start().join(b)
		for _, h := range []*host{a, d} {
			h.awaitVersions("at first", withCurrentVersion("a NOW 0.9.1, b 1.0, d NOW"))
		}
		var lacking []string
		for _, f := range wire.Features {
			where := "on"
			if f.NeedsAllMembers {
				where = "because of"
			}
			lacking = append(lacking, fmt.Sprintf("not available %s b (older version): %s", where, f.Name))
		}
		slices.Sort(lacking)
		missing := strings.Join(lacking, "; ")
		if got := a.heldBack(); got != missing {
			t.Errorf("a reports %q, want %q", got, missing)
		}
		if got := a.node.Info()["versions"]; got["protocol"] != withCurrentVersion("NOW") || got["release"] != "0.9.1" || got["least_protocol"] != "1.0" || got["least_protocol_on"] != "b" {
			t.Errorf("a shows %q", got)
		}

		b.stop() // a failed member may return with its old version
		c.settle()
		if got := a.heldBack(); got != missing {
			t.Errorf("while b is down, a reports %q, want %q", got, missing)
		}
		b.settings = nil
		b.start()
		for _, h := range []*host{a, b, d} {
			h.awaitVersions("b was upgraded", withCurrentVersion("a NOW 0.9.1, b NOW, d NOW"))
			if got := h.heldBack() + h.node.Info()["versions"]["least_protocol_on"]; got != "" {
				t.Errorf("all run one version, and %s reports %q", h.name, got)
			}
		}

		d.stop()
		d.setVersion(wire.Minor + 1)
		d.start()
		a.awaitVersions("d runs a later version", withCurrentVersion(fmt.Sprintf("a NOW 0.9.1, b NOW, d 1.%d %[1]d.0.0", wire.Minor+1)))
		if got, want := a.heldBack(), "this host has an older version than d, and may lack features that are available there"; got != want {
			t.Errorf("d runs a later version: a reports %q, want %q", got, want)
		}
		if err := d.node.Leave(); err != nil {
			t.Fatal(err)
		}
		c.settle()
		if got := a.heldBack(); got != "" {
			t.Errorf("d has left, and a reports %q", got)
		}
	})
}

// Threat C23: only the newest signed record of a node determines its version. An older record or a report of
// another member cannot lower it.
func TestNobodyElseLowersTheVersionOfAPeer(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, liar := c.host("a"), c.host("b"), c.host("liar")
		b.setVersion(0)
		a.start()
		b.start().join(a)
		liar.start().join(a)
		c.settle()
		former := b.node.localRecord.SignedRecord()
		b.stop()
		b.settings = nil
		b.start()
		want := withCurrentVersion("a NOW, b NOW, liar NOW")
		a.awaitVersions("b was upgraded", want)

		newest := must(wire.ParseRecord(b.node.localRecord.SignedRecord()))(t)
		changed := slices.Clone(newest.Raw)
		at := strings.Index(string(changed), string(newest.Boot[:]))
		changed[at+12] = 0 // the minor version
		newest.Sequence++
		newest.Boot = [wire.BootSize]byte{1}
		forged := must(wire.SignRecord(liar.identity.Signing, c.root.Trust().Cluster(), newest.Record))(t)
		for what, record := range map[string][]byte{"the record before its upgrade": former, "a changed record": changed, "a record by the liar": forged} {
			payload := must(wire.BatchRecords.Append(nil, [][]byte{record}))(t)
			if err := liar.node.transport.Send(liar.peer(a), wire.PacketRecords, payload); err != nil {
				t.Fatal(err)
			}
			for range 100 { // check often, because gossip would soon restore the newest record
				time.Sleep(time.Millisecond)
				if got := a.versions(); got != want {
					t.Errorf("a was sent %s, and sees %q, want %q", what, got, want)
					break
				}
			}
		}

		b.stop()
		b.setVersion(0)
		b.start()
		a.awaitVersions("b went back itself", withCurrentVersion("a NOW, b 1.0, liar NOW"))
	})
}

// After the last host with an older version has left for good, all features of the others are available.
func TestHostThatLeftForGoodHoldsNothingBack(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		b.setVersion(6) // the version of commit f15e8d8
		a.start()
		b.start().join(a)
		c.settle()
		client := c.client("memo", "event:*")
		if err := client.fire(a, "mamiya:status", ""); !errors.Is(err, ErrPunctuation) {
			t.Errorf("with an older member: got %v, want %v", err, ErrPunctuation)
		}
		if err := b.node.Leave(); err != nil {
			t.Fatal(err)
		}
		b.stop()
		time.Sleep(time.Minute)
		if err := client.fire(a, "mamiya:status", ""); err != nil {
			t.Errorf("a sees %q, and refuses the event: %v", a.statuses(), err)
		}
	})
}

// An older member rejects names with ':' or '@', and every event of a client that has a grant with such a
// name.
func TestNamesWithPunctuationWaitForTheLastMember(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		b.setVersion(7)
		a.start()
		b.start().join(a)
		time.Sleep(2 * time.Second)
		plain, granted := c.client("plain", "event:*"), c.client("granted", rpcauth.Grant("event:deploy"), rpcauth.Grant("event:mamiya:*"))
		fire := func(client *client, name string) error {
			_, err := a.node.Fire(client.sign(name, ""), client.publicKey())
			return err
		}
		if err := fire(plain, "deploy"); err != nil {
			t.Error(err)
		}
		for client, name := range map[*client]string{plain: "mamiya:status", granted: "deploy"} {
			if err := fire(client, name); !errors.Is(err, ErrPunctuation) {
				t.Errorf("%s: got %v, want %v", name, err, ErrPunctuation)
			}
		}
		if err := b.node.LeaveToReturn(); err != nil {
			t.Fatal(err)
		}
		b.stop()
		b.setVersion(8)
		b.start().join(a)
		time.Sleep(2 * time.Second)
		for client, name := range map[*client]string{plain: "bootstrap@DC", granted: "mamiya:status"} {
			if err := fire(client, name); err != nil {
				t.Errorf("%s, once all are upgraded: %v", name, err)
			}
		}
	})
}
