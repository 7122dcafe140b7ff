package secgossip

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/epochs"
	"github.com/secgossip/secgossip/secgossip/internal/events"
	"github.com/secgossip/secgossip/secgossip/internal/members"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
)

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
