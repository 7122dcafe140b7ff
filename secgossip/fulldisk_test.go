package secgossip

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/persist"
)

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
	for _, step := range []Step{StepInstalled, StepUsing} {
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
