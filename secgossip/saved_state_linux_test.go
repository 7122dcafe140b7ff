package secgossip

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip/internal/events"
	"github.com/secgossip/secgossip/secgossip/internal/members"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// fillDisk makes writes to an open file of this process fail as on a full disk, until space is called.
func fillDisk(t *testing.T, path string) (space func()) { return divertFile(t, path, "/dev/full") }

// divertFile replaces an open file of this process by a device, until restore is called.
func divertFile(t *testing.T, path, device string) (restore func()) {
	t.Helper()
	for _, entry := range must(os.ReadDir("/proc/self/fd"))(t) {
		if target, _ := os.Readlink("/proc/self/fd/" + entry.Name()); target != path {
			continue
		}
		fd := must(strconv.Atoi(entry.Name()))(t)
		own := must(syscall.Dup(fd))(t)
		full := must(os.OpenFile(device, os.O_WRONLY, 0))(t)
		defer full.Close()
		put := func(from int) {
			if err := syscall.Dup3(from, fd, syscall.O_CLOEXEC); err != nil {
				t.Fatal(err)
			}
		}
		put(int(full.Fd()))
		return func() { put(own); syscall.Close(own) }
	}
	t.Fatalf("%s is not open", path)
	return nil
}

func TestJournalIsTriedAgainUntilTheDiskTakesIt(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		client := c.client("memo", "event:*")
		space := fillDisk(t, filepath.Join(a.state, persist.JournalFile))
		if err := client.fire(a, "deploy", "v1"); err != nil {
			t.Errorf("got %v, expected that the event log suffices", err)
		}
		time.Sleep(2 * persist.RetryEvery)
		if got := a.node.Info()["disk"][persist.JournalFile]; got == "" {
			t.Errorf("Info reports no journal error: %q", a.node.Info()["disk"])
		}
		space()
		time.Sleep(2 * persist.RetryEvery)
		if got := a.node.Info()["disk"]; len(got) != 0 {
			t.Errorf("with free space Info reports %q", got)
		}
		// The probe writes must not count as events or block later events.
		if err := client.fire(a, "deploy", "v2"); err != nil {
			t.Error(err)
		}
		a.crash()
		a.start()
		if got := a.node.journal.Len(); got != 2 {
			t.Errorf("got %d known events after a restart, expected 2", got)
		}
	})
}

// A journal error must also be reported on a host that gets only queries.
func TestJournalErrorOfAQueryIsReported(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		client := c.client("memo", "query:*")
		space := fillDisk(t, filepath.Join(a.state, persist.JournalFile))
		defer space()
		if _, err := a.node.Ask(client.signQuery(a, "load", nil), client.publicKey()); err == nil {
			t.Error("a query is accepted that is not on disk")
		}
		if got := a.node.Info()["disk"][persist.JournalFile]; got == "" {
			t.Errorf("Info reports no journal error: %q", a.node.Info()["disk"])
		}
	})
}

// A command that waits for a rollback needs the answer of a host whose disk the bad release has filled.
func TestBuiltinQueryIsAnsweredOnceOnAFullDisk(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		client := c.client("memo", "event:*")
		defer fillDisk(t, filepath.Join(a.state, persist.JournalFile))()
		raw := client.signQuery(a, rpcauth.ReportQuery, func(r *rpcauth.QueryRequest) { r.Payload = aboutDeploy() })
		if got := collect(must(a.node.Ask(raw, client.publicKey()))(t), time.Now()); len(got.answers) != 1 {
			t.Errorf("got %v, want one answer", got)
		}
		if _, err := a.node.Ask(raw, client.publicKey()); !errors.Is(err, persist.ErrDuplicate) {
			t.Errorf("a replay returns %v, want %v", err, persist.ErrDuplicate)
		}
	})
}

// An event counts as accepted only after it is in the log. So the client can fire a refused event again.
func TestEventMayBeFiredAgainAfterALogError(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		client := c.client("memo", "event:*")
		if err := client.fire(a, "deploy", "v1"); err != nil {
			t.Fatal(err)
		}
		logs := must(filepath.Glob(filepath.Join(a.state, "events-*.log")))(t)
		space := fillDisk(t, logs[len(logs)-1])
		raw := client.sign("deploy", "v2")
		if _, err := a.node.Fire(raw, client.publicKey()); err == nil {
			t.Error("an event is accepted that is not on disk")
		}
		space()
		if _, err := a.node.Fire(raw, client.publicKey()); err != nil {
			t.Errorf("again, with space: %v", err)
		}
	})
}

// Info shows the write error for as long as it lasts, and the log shows it once.
func TestEventLogThatCannotBeWrittenIsNamedUntilItCan(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, log := c.host("a"), new(logBuffer)
		a.settings = func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(log, nil)) }
		a.start()
		client := c.client("memo", "event:*")
		if err := client.fire(a, "deploy", "v1"); err != nil {
			t.Fatal(err)
		}
		logs := must(filepath.Glob(filepath.Join(a.state, events.LogFiles)))(t)
		space := fillDisk(t, logs[len(logs)-1])
		for range 5 {
			if err := client.fire(a, "deploy", "v2"); err == nil {
				t.Error("an event is accepted that is not on disk")
			}
			time.Sleep(2 * persist.RetryEvery)
			if got := a.node.Info()["disk"]; len(got) != 1 || got[events.LogFiles] == "" {
				t.Errorf("Info reports the disk errors %q, want why %s cannot be written", got, events.LogFiles)
			}
		}
		space()
		time.Sleep(2 * persist.RetryEvery)
		if got := a.node.Info()["disk"]; len(got) != 0 {
			t.Errorf("with free space Info reports %q", got)
		}
		if err := client.fire(a, "deploy", "v3"); err != nil {
			t.Error(err)
		}
		if said, ended := len(lines(log, "cannot be written")), len(lines(log, "can be written again")); said != 1 || ended != 1 {
			t.Errorf("the log shows %d times that it cannot be written, and %d times that it can, want 1 and 1", said, ended)
		}
		a.crash()
		a.observations = new(recorder)
		a.start()
		c.settle()
		if got := a.observations.names(); len(got) != 0 {
			t.Errorf("after a restart %q are delivered, want none", got)
		}
	})
}

// A node has downloaded a payload, but cannot write the event to its log. Newer payloads must not evict that payload.
func TestPayloadStaysWhileItsEventWaitsForTheDisk(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		const most = 4
		b.limitPayloads(most)
		a.start()
		b.start().join(a)
		client := c.client("memo", "event:*")
		var want []string
		fire := func() {
			payload := testPayload(len(want), 600)
			if err := client.fireLarge(a, "deploy", payload); err != nil {
				t.Fatal(err)
			}
			want = append(want, eventDigest("deploy", payload))
			time.Sleep(time.Second)
		}
		fire()
		logs := must(filepath.Glob(filepath.Join(b.state, events.LogFiles)))(t)
		space := fillDisk(t, logs[len(logs)-1])
		fire()
		time.Sleep(events.MinPayloadEvictionAge)
		for range most - 1 {
			fire()
		}
		space()
		// The next write is up to 1.5 times RetryEvery away. The last payload has no room before that write.
		time.Sleep(2*persist.RetryEvery + events.PullRetryMax)
		wantEventDigests(t, want, b)

		// The accepted events no longer hold their payloads.
		time.Sleep(events.MinPayloadEvictionAge)
		for range most - 1 {
			fire()
		}
		wantEventDigests(t, want, b)
	})
}

// The device /dev/null accepts writes and refuses syncs, so a sync shows as an error of the journal.
func TestOnlyTargetsSyncABuiltinQuery(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		for _, h := range []*host{a, b, d} {
			defer divertFile(t, filepath.Join(h.state, persist.JournalFile), os.DevNull)()
		}
		c.client("memo", "event:*").ask(a, rpcauth.ReportQuery, func(r *rpcauth.QueryRequest) {
			r.Payload, r.Nodes = aboutDeploy(), []string{b.name}
		})
		time.Sleep(time.Second)
		for _, h := range []*host{a, b, d} {
			if got, want := h.node.Info()["disk"][persist.JournalFile] != "", h == b; got != want {
				t.Errorf("%s has synced its journal: %t, want %t", h.name, got, want)
			}
			if got, want := h.node.QueryTime() > 1, h == b; got != want {
				t.Errorf("%s has a new clock to store: %t, want %t", h.name, got, want)
			}
		}
	})
}

func TestEachStartReservesSpaceForEventsInOneFile(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		if err := c.client("memo", "event:*").fire(a, "deploy", "v1"); err != nil {
			t.Fatal(err)
		}
		c.settle()
		for range 3 {
			a.crash()
			a.start()
		}
		logs := must(filepath.Glob(filepath.Join(a.state, events.LogFiles)))(t)
		if size := must(os.Stat(logs[len(logs)-1]))(t).Size(); len(logs) != 2 || size < 64<<10 {
			t.Errorf("got %d files, and %d bytes in the last, want 2 files and reserved space", len(logs), size)
		}
	})
}

func TestKeeperThatCannotWritePassesAValueToAnotherKeeper(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		b := c.host("b", pki.RoleKeeper).start()
		b.join(a)
		c.settle()
		client, disk := c.client("ci", "event:*"), testDisk{c, a.state}
		client.setValue(a, "deploy", "v2")
		disk.fill()
		defer disk.freeSpace()
		client.setValue(a, "deploy", "v1")
		c.settle()
		c.wantValues("after the rollback", "deploy=v1", a, b)
	})
}

func (h *host) fillEventLog(t *testing.T) (space func()) {
	logs := must(filepath.Glob(filepath.Join(h.state, "events-*.log")))(t)
	return fillDisk(t, logs[len(logs)-1])
}

// A stream of events from local clients must not delay the retry of events from members.
func TestEventsFromMembersAreRetriedAfterAWriteErrorOnABusyHost(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a").start(), c.host("b").start()
		b.join(a)
		c.settle()
		client := c.client("memo", "event:*")
		space := b.fillEventLog(t)
		if err := client.fire(a, "deploy", "while the disk of b is full"); err != nil {
			t.Fatal(err)
		}
		c.settle()
		space()
		for i := range 20 {
			for _, err := range b.node.FireAll([][]byte{client.sign("tick", fmt.Sprint(i))}, client.publicKey()) {
				if err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(500 * time.Millisecond)
		}
		if got := b.observations.names(); !slices.Contains(got, "deploy:while the disk of b is full") {
			t.Errorf("ten seconds after its disk had room b has delivered %q, want the event of a too", got)
		}
	})
}

func TestEventsThatExpireWhileTheDiskIsFullAreLogged(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, log := c.host("a").start(), c.host("b"), new(logBuffer)
		b.settings = func(config *Config) { config.Logger = slog.New(slog.NewTextHandler(log, nil)) }
		b.start().join(a)
		c.settle()
		space := b.fillEventLog(t)
		if err := c.client("memo", "event:*").fire(a, "deploy", ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(rpcauth.DefaultEventLife + time.Minute)
		if got := lines(log, "expired before they could be written", "count=1"); len(got) != 1 {
			t.Errorf("the log shows %q, want that one event has expired", got)
		}
		space()
	})
}

// addFormerHost gives h the record of a temporary host that has left.
func (h *host) addFormerHost(number int) pki.Name {
	t, name := h.c.t, fmt.Sprintf("web-i-%017d-0a1b2c3d", number)
	public, key, _ := ed25519.GenerateKey(nil)
	issued := must(h.c.root.Node(pki.NodeRequest{Name: pki.Name(name), SigningKey: public, AgreementKey: [32]byte{9}}, time.Now()))(t)
	cluster, sequence := h.c.root.Trust().Cluster(), wire.MarkSequence(uint64(time.Now().UnixMilli()), true)
	must(h.node.roster.Admit(must(wire.SignRecord(key, cluster, wire.Record{
		Name: name, Sequence: sequence, Boot: h.node.localRecord.Boot(), Credential: issued.Credential, IsLeaving: true,
		Endpoints: []netip.AddrPort{netip.MustParseAddrPort("198.51.100.1:7946")},
	}))(t), time.Now()))(t)
	must(0, h.node.members.LearnRemoval(must(wire.SignLeaveMessage(key, cluster, wire.LeaveMessage{Name: name, Sequence: sequence}))(t)))(t)
	return pki.Name(name)
}

// watchFiles returns the bytes of the state files that h replaces in a period, and the number of replacements.
func (h *host) watchFiles(period time.Duration) (written map[string]int64, count int) {
	written, before := make(map[string]int64), make(map[string]os.FileInfo)
	for end := time.Now().Add(period); time.Now().Before(end); time.Sleep(time.Second) {
		for _, name := range []string{members.AbsentFile, members.AcceptedFile, members.RecordsFile, "first-seen"} {
			now, err := os.Stat(filepath.Join(h.state, name))
			if old := before[name]; err == nil && old != nil && !(os.SameFile(old, now) && old.ModTime().Equal(now.ModTime())) {
				written[name] += now.Size()
				count++
			}
			before[name] = now
		}
	}
	return written, count
}

// A hundred temporary hosts have left. Nothing happens afterwards.
func TestHostsThatHaveLeftCauseFewWrites(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		for i := range 100 {
			a.addFormerHost(i)
			time.Sleep(36 * time.Second)
		}
		time.Sleep(11 * time.Minute)
		if written, count := a.watchFiles(time.Hour); count > 4 {
			t.Errorf("an idle hour has %d writes with %v bytes, want at most 4", count, written)
		}
	})
}
