package secgossip

import (
	"bytes"
	"errors"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/epochs"
	"github.com/secgossip/secgossip/secgossip/internal/events"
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

// testDisk is a separate folder for a host's keyring, which can simulate a full disk. Then no file can be
// written, but open files stay readable.
type testDisk struct {
	c      *cluster
	folder string
}

// useKeyringDisk moves a host's keyring to a testDisk, and gives the host its own log. Call it before the
// host starts.
func (h *host) useKeyringDisk() (*testDisk, *logBuffer) {
	h.c.t.Helper()
	d := &testDisk{h.c, filepath.Join(h.state, "disk")}
	moved := filepath.Join(d.folder, filepath.Base(h.keyring))
	for _, err := range []error{os.Mkdir(d.folder, 0o700), os.Rename(h.keyring, moved)} {
		if err != nil {
			h.c.t.Fatal(err)
		}
	}
	h.keyring = moved
	log := new(logBuffer)
	h.settings = func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(log, nil)) }
	return d, log
}

func (d *testDisk) fill()      { d.rename(d.folder, d.folder+".full") }
func (d *testDisk) freeSpace() { d.rename(d.folder+".full", d.folder) }

func (d *testDisk) rename(from, to string) {
	d.c.t.Helper()
	if err := os.Rename(from, to); err != nil {
		d.c.t.Fatal(err)
	}
}

// A node that cannot write its keyring stays a member with its old epoch, and catches up when the disk has
// space. It logs the error only once an hour, although every stream offers it the new epoch.
func TestNodeWithAFullDiskFollowsWhenThereIsSpace(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b"), c.host("d")
		disk, log := d.useKeyringDisk()
		a.start()
		b.start().join(a)
		d.start().join(a)
		c.settle()
		disk.fill()
		rotation := c.rotate(a)
		if strings.Join(rotation.Missing, " ") != "d" || rotation.Removed {
			t.Errorf("the rotation ended as %+v, want d to be waited for", rotation)
		}
		time.Sleep(5 * time.Minute)
		c.rotate(a)
		time.Sleep(5 * time.Minute)
		if got := d.epochs(); got != "1*" {
			t.Errorf("d holds %q, want %q", got, "1*")
		}
		if got, want := a.statuses(), "a alive, b alive, d alive"; got != want {
			t.Errorf("a sees %q, want %q", got, want)
		}
		if err := c.client("memo", "event:*").fire(a, "deploy", "v1"); err != nil {
			t.Fatal(err)
		}
		c.settle()
		if got := d.observations.names(); len(got) != 1 {
			t.Errorf("d got the events %q, want the one", got)
		}
		if n := len(lines(log, "level=ERROR", "keyring cannot be written", "keyring.age")); n != 1 || len(lines(log, "level=ERROR")) != n {
			t.Errorf("in ten minutes it was logged %d times, want once and nothing else:\n%s", n, strings.Join(lines(log, "level=ERROR"), ""))
		}
		disk.freeSpace()
		time.Sleep(time.Minute)
		if d.epochs() != a.epochs() || len(lines(log, "keyring can be written again")) != 1 {
			t.Errorf("with space d holds %q, and a %q", d.epochs(), a.epochs())
		}
		c.wantConverged(a, b, d)
		d.crash()
		a.crash()
		b.crash()
		d.start() // with only the epochs on its disk
		if d.epochs() == "1*" || d.epochs() == "" {
			t.Errorf("d starts with %q, want what it followed to", d.epochs())
		}
	})
}

// A node has missed a rotation because of its disk. It must not wait for a member to repeat the statements.
func TestNodeFollowsAsSoonAsItsDiskHasSpace(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, d := c.host("a"), c.host("d")
		disk, _ := d.useKeyringDisk()
		a.start()
		d.start().join(a)
		c.settle()
		for range 5 { // members also sync at random times
			must(a.node.Install(t.Context(), ignoreProgress))(t)
			disk.fill()
			must(a.node.Use(t.Context(), 0, ignoreProgress))(t)
			time.Sleep(time.Second)
			disk.freeSpace()
			time.Sleep(persist.RetryEvery + time.Second)
			if got, want := mustPrimary(d), mustPrimary(a); got != want {
				t.Fatalf("d uses epoch %d, want %d", got, want)
			}
		}
	})
}

// A keeper that cannot write its keyring announces no epoch, and reports the reason. It rotates as soon as
// the disk has space.
func TestKeeperWithAFullDiskStartsNoEpoch(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		disk, log := a.useKeyringDisk()
		a.start()
		b.start().join(a)
		c.settle()
		disk.fill()
		for name, step := range map[string]func() error{
			"rotate":  func() error { _, err := a.node.Rotate(t.Context(), ignoreProgress); return err },
			"install": func() error { _, err := a.node.Install(t.Context(), ignoreProgress); return err },
		} {
			if err := step(); !errors.Is(err, ErrUnwritten) || !strings.Contains(err.Error(), a.keyring) || !strings.Contains(err.Error(), "free disk space") {
				t.Errorf("%s: got %v, want %v with the file and what to do", name, err, ErrUnwritten)
			}
		}
		time.Sleep(DefaultRotateEvery + 10*time.Minute) // an automatic rotation also becomes due
		if a.epochs() != "1*" || b.epochs() != "1*" {
			t.Errorf("a holds %q and b %q, want epoch 1 alone", a.epochs(), b.epochs())
		}
		if got := lines(log, "level=ERROR"); len(got) != 2 {
			t.Errorf("in 70 minutes it was logged %d times, want twice:\n%s", len(got), strings.Join(got, ""))
		}
		disk.freeSpace()
		time.Sleep(time.Minute)
		if a.epochs() != "2*" || b.epochs() != "2*" {
			t.Errorf("with space a holds %q and b %q, want epoch 2 alone", a.epochs(), b.epochs())
		}
		c.wantConverged(a, b)
	})
}

// The keeper's disk fills up after one step of a rotation. The keeper must resume the rotation by itself,
// even after a restart.
func TestKeeperWhoseDiskFillsUpInARotationGoesOn(t *testing.T) {
	skipIfShort(t)
	for _, step := range []epochs.Step{StepInstalled, epochs.StepUsing} {
		for _, restart := range []bool{false, true} {
			inBubble(t, func(t *testing.T, c *cluster) {
				a, b, d := c.host("a"), c.host("b"), c.host("d")
				disk, _ := a.useKeyringDisk()
				a.start()
				b.start().join(a)
				d.start().join(a)
				c.settle()
				var filled sync.Once
				_, err := a.node.Rotate(t.Context(), func(p Progress) {
					if p.Step == step {
						filled.Do(disk.fill)
					}
				})
				if !errors.Is(err, ErrUnwritten) {
					t.Errorf("full after %s: got %v, want %v", step, err, ErrUnwritten)
				}
				time.Sleep(2 * time.Minute)
				if got := primaryEpochs(a, b, d); len(got) != 1 {
					t.Errorf("full after %s: they use %q, want one epoch", step, got)
				}
				if restart {
					a.crash()
				}
				disk.freeSpace()
				if restart {
					a.start()
				}
				time.Sleep(2 * time.Minute)
				for _, h := range []*host{a, b, d} {
					if got := h.epochs(); got != "2*" {
						t.Errorf("full after %s, restarted %v: %s holds %q, want %q", step, restart, h.name, got, "2*")
					}
				}
				c.wantConverged(a, b, d)
			})
		}
	}
}

// A node starts from a disk image that is ten rotations old. It must catch up within five seconds, without an
// operator's help.
func TestNodeFromAnOldImageCatchesUp(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		c.rotate(a)
		time.Sleep(time.Minute) // until d has saved the records of the other nodes
		if got := d.epochs(); got != "2*" {
			t.Fatalf("the image holds %q, want %q: the test setup is wrong", got, "2*")
		}
		image := make(map[string][]byte)
		for _, entry := range must(os.ReadDir(d.state))(t) {
			image[entry.Name()] = must(os.ReadFile(filepath.Join(d.state, entry.Name())))(t)
		}
		for range 10 {
			time.Sleep(10 * time.Second)
			c.rotate(a)
		}
		d.crash()
		for name, content := range image {
			if err := os.WriteFile(filepath.Join(d.state, name), content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		d.start()
		time.Sleep(5 * time.Second)
		if d.epochs() != a.epochs() {
			t.Errorf("after five seconds d holds %q, and a %q", d.epochs(), a.epochs())
		}
		c.wantConverged(a, b, d)
	})
}

// blockWrites makes replacing a state file fail, as on a full disk, until unblock is called.
func (h *host) blockWrites(name string) (unblock func()) {
	h.c.t.Helper()
	// A non-empty folder blocks the name of the temporary file, even for root.
	inTheWay := filepath.Join(h.state, name+".new")
	if err := os.MkdirAll(filepath.Join(inTheWay, "x"), 0o700); err != nil {
		h.c.t.Fatal(err)
	}
	return func() {
		// Remove the folder atomically, because the node may be about to write.
		gone := filepath.Join(h.c.t.TempDir(), "gone")
		if err := os.Rename(inTheWay, gone); err != nil {
			h.c.t.Fatal(err)
		}
	}
}

// State applies even if it cannot be written, and is written as soon as possible. The error is logged once,
// and Info shows it meanwhile.
func TestUnwrittenStateAppliesAndIsWrittenLater(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b"), c.host("d")
		log := new(logBuffer)
		b.settings = func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(log, nil)) }
		a.start()
		b.start().join(a)
		d.start().join(a)
		time.Sleep(5 * time.Second)
		before := make(map[string][]byte)
		var unblock []func()
		for _, name := range []string{members.RecordsFile, epochs.RevocationsFile, members.OwnTagsFile, persist.ClocksFile} {
			before[name], _ = os.ReadFile(filepath.Join(b.state, name)) // two of the files do not exist yet
			unblock = append(unblock, b.blockWrites(name))
		}
		a.revoke(VerbEvict, "d")
		e := c.host("e").start().join(a)
		d.stop()
		time.Sleep(10 * time.Minute)
		if got := len(b.node.Revocations()); got != 1 {
			t.Errorf("b holds %d revocations, want 1 although it cannot be written", got)
		}
		if got := b.statuses(); !strings.Contains(got, "e alive") || !strings.Contains(got, "a alive") {
			t.Errorf("b sees %q", got)
		}
		if _, err := b.node.UpdateTags(map[string]string{"role": "web"}, nil); err == nil || !strings.Contains(err.Error(), members.OwnTagsFile) || len(b.node.Tags()) != 0 {
			t.Errorf("tags that are not on disk are in force: %v, %v", b.node.Tags(), err)
		}
		for name, want := range before {
			if got, _ := os.ReadFile(filepath.Join(b.state, name)); !bytes.Equal(got, want) {
				t.Errorf("%s is not what it was", name)
			}
		}
		disk := b.node.Info()["disk"]
		if len(disk) != 3 || disk[members.RecordsFile] == "" || disk[epochs.RevocationsFile] == "" || disk[persist.ClocksFile] == "" || b.node.Figures().Unwritten != 3 {
			t.Errorf("Info reports the disk errors %q and %d", disk, b.node.Figures().Unwritten)
		}
		for _, f := range unblock {
			f()
		}
		time.Sleep(2 * persist.RetryEvery)
		if disk := b.node.Info()["disk"]; len(disk) != 0 {
			t.Errorf("with space Info reports the disk errors %q", disk)
		}
		if said, ended := len(lines(log, "level=ERROR", "cannot be written")), len(lines(log, "can be written again")); said != 3 || ended != 3 {
			t.Errorf("it was logged %d times, and the end of it %d times, want 3 and 3", said, ended)
		}
		b.crash()
		a.stop()
		e.stop()
		b.start() // with only the state on its disk
		if got := len(b.node.Revocations()); got != 1 || len(b.node.roster.Peers()) < 3 {
			t.Errorf("after a restart it knows %d revocations and %d records", got, len(b.node.roster.Peers()))
		}
	})
}

// State files of another cluster were copied to this host. New must reject each file and name it in the
// error.
func TestEveryStateFileOfAnotherClusterIsRefusedByName(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, _ := c.startThree()
		a.revoke(VerbEvict, "d")
		must(a.node.UpdateTags(map[string]string{"role": "web"}, nil))(t)
		if err := c.client("memo", "event:*").fire(a, "deploy", "v1"); err != nil {
			t.Fatal(err)
		}
		c.settle()
		a.node.rejoin.Save()
		a.stop()
		b.stop()
		other := pki.ClusterID{1}
		for _, name := range []string{members.RecordsFile, members.OwnTagsFile, epochs.RevocationsFile, persist.ClocksFile} {
			path := filepath.Join(a.state, name)
			own := must(os.ReadFile(path))(t)
			if err := a.stateFolderOf(other).Write(name, own[persist.HeaderSize:]); err != nil {
				t.Fatal(err)
			}
			foreign := must(os.ReadFile(path))(t)
			if n, err := New(a.config()); !errors.Is(err, pki.ErrForeign) || !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), "move the file away") {
				t.Errorf("%s: got %v, want %v with its name and what to do", name, err, pki.ErrForeign)
				if n != nil {
					n.Close()
				}
			}
			if got := must(os.ReadFile(path))(t); !bytes.Equal(got, foreign) {
				t.Errorf("%s was touched", name)
			}
			if err := os.WriteFile(path, own, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		a.start()
	})
}

// A host that restarts with a full disk must still become a member.
func TestNodeStartsOnAFullDisk(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, _ := c.startThree()
		if err := c.client("memo", "event:*").fire(a, "deploy", "v1"); err != nil {
			t.Fatal(err)
		}
		c.settle()
		b.crash()
		for _, entry := range must(os.ReadDir(b.state))(t) {
			b.blockWrites(entry.Name())
		}
		b.start()
		time.Sleep(10 * time.Second)
		if got, want := a.statuses(), "a alive, b alive, d alive"; got != want {
			t.Errorf("a sees %q, want %q", got, want)
		}
		if got, want := b.observations.names(), []string{"deploy:v1"}; !slices.Equal(got, want) {
			t.Errorf("b got %q, want %q once", got, want)
		}
	})
}

// A payload that cannot be written is refused. Info shows the error until a file of that size can be written.
func TestUnwritablePayloadIsReported(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		client, large := c.client("memo", "event:*"), testPayload(1, 1000)
		full := a.state + ".full"
		if err := os.Rename(a.state, full); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			if err := client.fireLarge(a, "deploy", large); err == nil {
				t.Error("an event is accepted whose payload is not on disk")
			}
			time.Sleep(2 * persist.RetryEvery)
			if got := a.node.Info()["disk"]; got[events.PayloadFiles] == "" {
				t.Errorf("Info reports the disk errors %q, want why %s cannot be written", got, events.PayloadFiles)
			}
		}
		if err := os.Rename(full, a.state); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * persist.RetryEvery)
		if got := a.node.Info()["disk"]; len(got) != 0 {
			t.Errorf("with free space Info reports %q", got)
		}
		if got := must(filepath.Glob(filepath.Join(a.state, events.PayloadFiles)))(t); len(got) != 0 {
			t.Errorf("%q are left of what was tried", got)
		}
	})
}
