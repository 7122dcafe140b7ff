package secgossip

import (
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/members"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// stateFolder returns the state folder of a host. stateFolderOf returns the same folder with the id of
// another cluster.
func (h *host) stateFolder() persist.Folder { return h.stateFolderOf(h.c.root.Trust().Cluster()) }

func (h *host) stateFolderOf(cluster pki.ClusterID) persist.Folder {
	return persist.Folder{Path: h.state, Cluster: cluster, Logger: slog.New(slog.DiscardHandler)}
}

func TestDamagedStateFileIsRenamedAndLoggedOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		log := new(logBuffer)
		c.logger = slog.New(slog.NewTextHandler(log, nil))
		a, b, d := c.startThree()
		must(a.node.UpdateTags(map[string]string{"role": "web"}, nil))(t)
		a.node.rejoin.Save()
		a.stop()
		damage := map[string]func([]byte) []byte{
			members.RecordsFile: func(raw []byte) []byte { return raw[:len(raw)/2] }, // truncated, as by a full disk
			members.OwnTagsFile: func(raw []byte) []byte { raw[len(raw)-1] ^= 1; return raw },
		}
		for name, harm := range damage {
			path := filepath.Join(a.state, name)
			if err := os.WriteFile(path, harm(must(os.ReadFile(path))(t)), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		a.start()
		if len(a.node.Tags()) != 0 || len(a.node.Members()) != 1 {
			t.Errorf("it took up %v and %v", a.node.Tags(), a.node.Members())
		}
		for name := range damage {
			if _, err := os.Stat(filepath.Join(a.state, name+".bad")); err != nil {
				t.Error(err)
			}
		}
		a.stop()
		a.start()
		if got := log.count("renamed to .bad"); got != len(damage) {
			t.Errorf("it was logged %d times, want once for each of %d", got, len(damage))
		}
		a.join(b)
		c.wantRejoined(a, b, d)
	})
}

func TestTagsOfClientsOutliveRestartsAndReloads(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		a.start("role", "db", "zone", "1")
		b.start().join(a)
		c.settle()
		must(a.node.UpdateTags(map[string]string{"role": "web"}, []string{"zone"}))(t)
		want := map[string]string{"role": "web"}
		told := func() map[string]string { _, tags := b.node.members.LivePeer("a"); return tags }
		c.settle()
		if got := told(); !maps.Equal(got, want) {
			t.Errorf("b sees %v, want %v", got, want)
		}
		// A reload changes the configured tags, but the changes of clients take precedence.
		if err := a.node.SetTags(map[string]string{"role": "db", "zone": "2", "rack": "3"}); err != nil {
			t.Fatal(err)
		}
		want["rack"] = "3"
		c.settle()
		if got := told(); !maps.Equal(got, want) {
			t.Errorf("after a reload b sees %v, want %v", got, want)
		}
		a.crash()
		a.start("role", "db", "zone", "2", "rack", "3")
		c.wantRejoined(a, b)
		if got := told(); !maps.Equal(got, want) {
			t.Errorf("after a restart b sees %v, want %v", got, want)
		}
		// A deleted tag can be set again.
		must(a.node.UpdateTags(map[string]string{"zone": "9"}, []string{"role"}))(t)
		c.settle()
		if got := told(); !maps.Equal(got, map[string]string{"zone": "9", "rack": "3"}) {
			t.Errorf("b sees %v at last", got)
		}
	})
}

func TestNodeThatMayRejoinKeepsItsRecordsThroughALeave(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		d.stop()
		d.settings = func(c *Config) { c.Rejoin = true }
		d.start()
		c.wantRejoined(a, b, d)
		e := c.host("e").start().join(a)
		c.settle()
		if err := d.node.Leave(); err != nil {
			t.Fatal(err)
		}
		d.wantRecords(4) // includes e, which joined after the last periodic save
		c.settle()
		d.stop()
		time.Sleep(time.Minute)
		d.start()
		c.wantRejoined(a, b, d, e)
	})
}

// A node may be killed before its next periodic save.
func TestRecordsAreSavedDirectlyAfterAJoin(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a").start(), c.host("b").start()
		b.join(a)
		b.wantRecords(2) // includes its own record
	})
}

// wantRecords checks the number of records in the host's state file.
func (h *host) wantRecords(want int) {
	h.c.t.Helper()
	content, err := h.stateFolder().Read(members.RecordsFile, wire.MaxRoster)
	if err != nil {
		h.c.t.Fatal(err)
	}
	if records, err := wire.BatchRoster.Parse(content); err != nil || len(records) != want {
		h.c.t.Errorf("%s keeps %d records, %v, want %d", h.name, len(records), err, want)
	}
}

// All hosts lose power, and restart in random order. Half of them get a new address, including some that were
// already marked as failed. With -large, the test uses fifty nodes.
func TestNodesFindEachOtherAfterAPowerCut(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		count := 20
		if *large {
			count = 50
		}
		var all []*host
		for i := range count {
			h := c.host("n" + string(rune('a'+i/10)) + string(rune('0'+i%10))).start()
			if i > 0 {
				h.join(all[0])
			}
			all = append(all, h)
		}
		time.Sleep(5 * time.Second)
		for _, h := range all[count-count/10:] {
			h.crash() // these hosts crash first, so the others see them fail
		}
		time.Sleep(3 * time.Second)
		for _, h := range all[:count-count/10] {
			h.crash()
		}
		time.Sleep(time.Minute)
		for i, h := range all {
			if i%2 == 0 {
				h.addr = netip.AddrPortFrom(netip.AddrFrom4([4]byte{198, 51, 100, byte(i + 1)}), 7946)
			}
		}
		begin := time.Now()
		order := rand.New(rand.NewPCG(1, 2)).Perm(count)
		for _, i := range order {
			all[i].start()
			time.Sleep(100 * time.Millisecond)
		}
		together := func() bool {
			for _, h := range all {
				alive := 0
				for _, m := range h.node.Members() {
					if m.Status == StatusAlive {
						alive++
					}
				}
				if alive != count {
					return false
				}
			}
			return true
		}
		for !together() {
			if time.Since(begin) > time.Minute {
				for _, h := range all[:3] {
					t.Errorf("%s sees %s", h.name, h.statuses())
				}
				return
			}
			time.Sleep(time.Second)
		}
		t.Logf("one cluster after %v", time.Since(begin))
		c.wantConverged(all[:5]...)
	})
}
