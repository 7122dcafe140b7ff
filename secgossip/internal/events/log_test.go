package events

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/disktest"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
)

var logCluster = pki.ClusterID{1, 2, 3}

func testEntry(i int, expires time.Time) loggedEvent {
	return loggedEvent{key: persist.Key{byte(i), byte(i >> 8), byte(i >> 16)}, expiresAt: expires, raw: fmt.Appendf(nil, "event %d", i), needsAck: i%2 == 0}
}

func openTestLog(t *testing.T, folder string, now time.Time) (*log, []loggedEvent) {
	t.Helper()
	l, all, err := openAndList(t, folder, logCluster, now)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.close() })
	return l, all
}

// openAndList opens a log, and returns its valid and its waiting events as one list, in the order of the files.
func openAndList(t *testing.T, folder string, cluster pki.ClusterID, now time.Time) (*log, []loggedEvent, error) {
	t.Helper()
	var seen, all []loggedEvent
	l, content, err := openLog(folder, cluster, now, func(e loggedEvent) {
		e.raw, e.needsAck = slices.Clone(e.raw), false
		seen = append(seen, e)
	})
	isValid := make(map[persist.Key]bool)
	for _, e := range content.validEntries {
		isValid[e.Key] = true
	}
	for _, e := range seen {
		if len(content.unacknowledgedEvents) > 0 && content.unacknowledgedEvents[0].key == e.key {
			all, content.unacknowledgedEvents = append(all, content.unacknowledgedEvents[0]), content.unacknowledgedEvents[1:]
		} else if isValid[e.key] {
			all = append(all, e)
		}
		delete(isValid, e.key)
	}
	if len(content.unacknowledgedEvents) > 0 {
		t.Errorf("waiting events %q are out of order, want the order of the files", describe(content.unacknowledgedEvents))
	}
	return l, all, err
}

// journalSucceeds simulates a successful write of the journal.
func journalSucceeds() error { return nil }

// writeLegacyWithdrawal writes the entry with which earlier versions withdrew a logged event after a journal
// error.
func (l *log) writeLegacyWithdrawal(e loggedEvent) {
	l.pendingAcks = appendLogEntry(l.pendingAcks, logWithdrawn, e)
	l.flushPendingLocked()
}

func describe(events []loggedEvent) (texts []string) {
	for _, e := range events {
		texts = append(texts, fmt.Sprintf("%s %t", e.raw, e.needsAck))
	}
	return texts
}

func TestEventLogHasAfterACrashWhatWasAddedAndNotAcknowledged(t *testing.T) {
	folder, now := t.TempDir(), time.Now()
	l, _ := openTestLog(t, folder, now)
	soon, late := now.Add(time.Minute), now.Add(time.Hour)
	if err := l.appendEvents([]loggedEvent{testEntry(0, late), testEntry(1, late), testEntry(2, soon), testEntry(3, soon)}, journalSucceeds); err != nil {
		t.Fatal(err)
	}
	if err := l.appendEvents([]loggedEvent{testEntry(4, late), testEntry(6, late)}, journalSucceeds); err != nil {
		t.Fatal(err)
	}
	l.backlog.acknowledge(testEntry(0, late).key)
	l.writeLegacyWithdrawal(testEntry(4, late))
	again, all := openTestLog(t, folder, now.Add(2*time.Minute)) // simulates a crash: the first log is not closed
	if got, want := describe(all), []string{"event 0 false", "event 1 false", "event 2 true", "event 6 true"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := again.backlog.count; got != 2 {
		t.Errorf("%d events wait, want the one that has expired and another", got)
	}
	again.backlog.acknowledge(testEntry(2, soon).key, testEntry(6, late).key)
	again.expire(now.Add(2 * time.Minute)) // writes the acknowledgements, as it does each second in a node
	_, all = openTestLog(t, folder, now.Add(2*time.Minute))
	if got, want := describe(all), []string{"event 0 false", "event 1 false", "event 6 false"}; !slices.Equal(got, want) {
		t.Errorf("after the second start: %q, want %q", got, want)
	}
}

// If a crash truncates the file at any byte, all earlier events must be readable in order.
func TestEventLogReadsUpToWhereItWasCut(t *testing.T) {
	folder, now := t.TempDir(), time.Now()
	l, _ := openTestLog(t, folder, now)
	var ends []int64
	for i := range 5 {
		if err := l.appendEvents([]loggedEvent{testEntry(i, now.Add(time.Hour))}, journalSucceeds); err != nil {
			t.Fatal(err)
		}
		ends = append(ends, l.size)
	}
	path := l.files[0].path
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if _, all := openTestLog(t, folder, now); len(all) != len(ends) {
		t.Errorf("with the zeros behind them %d events are read, want %d", len(all), len(ends))
	}
	whole = whole[:l.size]
	for cut := range len(whole) {
		if err := os.WriteFile(path, whole[:cut], 0o600); err != nil {
			t.Fatal(err)
		}
		want := 0
		for want < len(ends) && ends[want] <= int64(cut) {
			want++
		}
		if _, all := openTestLog(t, folder, now); len(all) != want {
			t.Fatalf("cut at %d of %d: %d events, want %d", cut, len(whole), len(all), want)
		}
	}
	// A flipped bit must not produce an event that was never added.
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		wrong := bytes.Clone(whole)
		wrong[random.IntN(len(wrong))] ^= 1 << random.IntN(8)
		if err := os.WriteFile(path, wrong, 0o600); err != nil {
			t.Fatal(err)
		}
		_, all, _ := openAndList(t, folder, logCluster, now)
		for i, e := range all {
			if want := testEntry(i, now); !bytes.Equal(e.raw, want.raw) {
				t.Fatalf("event %d reads %q", i, e.raw)
			}
		}
	}
}

// A temporary error, such as too many open files, is not damage. The next run must still read the events.
func TestTemporarilyUnreadableEventLogIsKept(t *testing.T) {
	folder, now := t.TempDir(), time.Now()
	l, _ := openTestLog(t, folder, now)
	if err := l.appendEvents([]loggedEvent{testEntry(0, now.Add(time.Hour))}, journalSucceeds); err != nil {
		t.Fatal(err)
	}
	restore := disktest.MakeUnreadable(t, l.files[0].path)
	if l, all, err := openAndList(t, folder, logCluster, now); l != nil || err == nil {
		t.Errorf("got a log with %d events, and %v", len(all), err)
	}
	restore()
	if _, all := openTestLog(t, folder, now); len(all) != 1 {
		t.Errorf("the next start reads %d events, want 1", len(all))
	}
}

func TestEventLogOfAnotherClusterIsRefused(t *testing.T) {
	folder, now := t.TempDir(), time.Now()
	l, _ := openTestLog(t, folder, now)
	if err := l.appendEvents([]loggedEvent{testEntry(0, now.Add(time.Hour))}, journalSucceeds); err != nil {
		t.Fatal(err)
	}
	if l, _, err := openAndList(t, folder, pki.ClusterID{9}, now); l != nil || !errors.Is(err, pki.ErrForeign) {
		t.Errorf("got %v and a log: %t, want %v and none", err, l != nil, pki.ErrForeign)
	}
}

// A long-lived event must survive without keeping expired events on disk. A withdrawn event must not
// reappear.
func TestEventLogShrinksAroundEventsThatLiveLong(t *testing.T) {
	folder, now := t.TempDir(), time.Now()
	l, _ := openTestLog(t, folder, now)
	old, withdrawn := testEntry(0, now.Add(time.Hour)), testEntry(1<<20, now.Add(time.Hour))
	if err := l.appendEvents([]loggedEvent{old, withdrawn}, journalSucceeds); err != nil {
		t.Fatal(err)
	}
	l.writeLegacyWithdrawal(withdrawn)
	l, _ = openTestLog(t, folder, now) // simulates a crash
	number := 1
	for range 30 {
		var group []loggedEvent
		for range 1000 {
			e := testEntry(number, now.Add(time.Minute))
			e.raw, e.needsAck = bytes.Repeat([]byte{'x'}, 1000), false
			group = append(group, e)
			number++
		}
		if err := l.appendEvents(group, journalSucceeds); err != nil {
			t.Fatal(err)
		}
		now = now.Add(10 * time.Second)
		l.expire(now)
	}
	now = now.Add(2 * time.Minute)
	for range 20 {
		l.expire(now)
	}
	if l.size > logSlack+logFileSize+2000 {
		t.Errorf("the log has %d bytes, of which some hundred are needed", l.size)
	}
	if err := l.close(); err != nil { // truncates the preallocated zeros
		t.Fatal(err)
	}
	var onDisk int64
	for _, entry := range must(os.ReadDir(folder))(t) {
		onDisk += must(entry.Info())(t).Size()
	}
	if onDisk != l.size {
		t.Errorf("%d bytes are on disk, and %d are counted", onDisk, l.size)
	}
	_, all := openTestLog(t, folder, now)
	if got := describe(all); !slices.Equal(got, []string{"event 0 true"}) {
		t.Errorf("it holds %q, want the one", got)
	}
}

func TestBacklogReportsWhenItIsFull(t *testing.T) {
	l, _ := openTestLog(t, "", time.Now())
	l.backlog.maxCount = 2
	for i := range 3 {
		if l.backlog.isFull() != (i == 2) {
			t.Errorf("with %d events it is full: %t", i, l.backlog.isFull())
		}
		if err := l.appendEvents([]loggedEvent{testEntry(2*i, time.Now().Add(time.Hour))}, journalSucceeds); err != nil {
			t.Fatal(err)
		}
	}
	l.backlog.acknowledge(testEntry(0, time.Time{}).key, testEntry(2, time.Time{}).key)
	if l.backlog.isFull() {
		t.Error("it is full with one event of two")
	}
}

func FuzzEventLogReadsWhatItWrites(f *testing.F) {
	f.Add([]byte("event"), byte(logNeedsAck))
	f.Add([]byte{}, byte(logAcknowledged))
	f.Fuzz(func(t *testing.T, body []byte, kind byte) {
		if k, e, ok := parseLogEntry(append([]byte{kind}, body...)); ok {
			if got := appendLogEntry(nil, k, e); !bytes.Equal(got[logEntryHeaderSize+1:], body) {
				t.Errorf("%x reads and is written as %x", body, got)
			}
		}
	})
}

// See TestEventIsAcceptedOnlyOnceItIsSynced.
func TestEventsAreInTheLogOnlyOnceTheyAreSynced(t *testing.T) {
	now := time.Now()
	l, _ := openTestLog(t, t.TempDir(), now)
	if err := l.appendEvents([]loggedEvent{testEntry(0, now.Add(time.Hour))}, journalSucceeds); err != nil {
		t.Fatal(err)
	}
	l.file.Close()
	l.file = must(os.OpenFile(os.DevNull, os.O_RDWR, 0))(t)
	if err := l.appendEvents([]loggedEvent{testEntry(2, now.Add(time.Hour))}, journalSucceeds); err == nil {
		t.Error("an event counts as on disk that is not")
	}
}

// The client got an error for this event, and may have fired it again.
func TestEventThatTheDiskRefusedIsNotThereAfterACrash(t *testing.T) {
	full := errors.New("full")
	for what, refuse := range map[string]func(l *log, e loggedEvent) error{
		"the journal": func(l *log, e loggedEvent) error {
			return l.appendEvents([]loggedEvent{e}, func() error { return full })
		},
		"the log": func(l *log, e loggedEvent) error {
			return l.writeLocked(appendLogEntry(nil, logNeedsAck, e), e.expiresAt, func(*os.File) error { return full })
		},
	} {
		folder, now := t.TempDir(), time.Now()
		l, _ := openTestLog(t, folder, now)
		for i := range 4 {
			e := testEntry(2*i, now.Add(time.Hour))
			if i%2 == 1 {
				if err := refuse(l, e); !errors.Is(err, full) {
					t.Errorf("%s: got %v, want %v", what, err, full)
				}
			} else if err := l.appendEvents([]loggedEvent{e}, journalSucceeds); err != nil {
				t.Fatal(err)
			}
			l.backlog.acknowledge(testEntry(0, now).key) // written with the next event, and must survive its failure
		}
		_, all := openTestLog(t, folder, now) // simulates a crash: the first log is not closed
		if got, want := describe(all), []string{"event 0 false", "event 4 true"}; !slices.Equal(got, want) {
			t.Errorf("%s was full: after a crash there are %q, want %q", what, got, want)
		}
	}
}

// The needed events of the oldest file are copied to another file. A power cut must not lose both copies.
func TestOldestLogFileIsRemovedOnlyAfterItsEventsAreSynced(t *testing.T) {
	folder, now := t.TempDir(), time.Now()
	for i := range 2 {
		l, _ := openTestLog(t, folder, now) // each run starts a new file
		if err := l.appendEvents([]loggedEvent{testEntry(i, now.Add(time.Hour))}, journalSucceeds); err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			continue
		}
		l.file.Close()
		l.file = must(os.OpenFile(os.DevNull, os.O_RDWR, 0))(t)
		oldest := l.files[0].path
		l.compactOldestFileLocked(now)
		if _, err := os.Stat(oldest); err != nil || len(l.files) != 2 {
			t.Errorf("the oldest file is gone, and what it held is not on disk: %v", err)
		}
	}
}

// A replay must not lock the log, and must include events that are added meanwhile.
func TestLogIsReplayedInOrderWhileItGrows(t *testing.T) {
	l, _ := openTestLog(t, t.TempDir(), time.Now())
	large := bytes.Repeat([]byte("x"), 1000)
	add := func(i int) {
		e := testEntry(i, time.Now().Add(time.Hour))
		e.raw = append(e.raw, large...)
		if err := l.appendEvents([]loggedEvent{e}, journalSucceeds); err != nil {
			t.Fatal(err)
		}
	}
	const before, late = logFileSize/1000 + 10, 5 // more than one file
	for i := range before {
		add(i)
	}
	l.addRelayed([]loggedEvent{{key: persist.Key{0xff}, expiresAt: time.Now().Add(time.Hour), raw: []byte("for others")}})
	got := 0
	if err := l.replay(func(e loggedEvent) error {
		if want := testEntry(got, time.Time{}); got != before && e.key != want.key {
			t.Errorf("entry %d is %x, want %x", got, e.key, want.key)
		}
		if got == before && string(e.raw) != "for others" {
			t.Errorf("entry %d is %q, want the event for others", got, e.raw)
		}
		got++
		if got <= late {
			add(before + got) // also writes the buffered event for other nodes
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if want := before + 1 + late; got != want {
		t.Errorf("%d entries, want %d", got, want)
	}
	stop := errors.New("enough")
	if err := l.replay(func(loggedEvent) error { return stop }); !errors.Is(err, stop) {
		t.Errorf("got %v, want what take returned", err)
	}
}

// Members that were down use expired events to find missed events. Their age and size are limited.
func TestExpiredEventsStayForAWhile(t *testing.T) {
	now := time.Now()
	l, _ := openTestLog(t, t.TempDir(), now)
	fill := func() {
		batch := make([]loggedEvent, 1000)
		for i := range batch {
			batch[i] = loggedEvent{key: persist.Key{byte(i), byte(i >> 8)}, expiresAt: now.Add(time.Minute), raw: make([]byte, 1000)}
		}
		if err := l.appendEvents(batch, journalSucceeds); err != nil {
			t.Fatal(err)
		}
	}
	for range 6 { // one and a half files
		fill()
	}
	l.expire(now.Add(expiredRetention))
	if len(l.files) != 2 {
		t.Errorf("%d files, want all 2", len(l.files))
	}
	l.expire(now.Add(expiredRetention + 2*time.Minute))
	if len(l.files) != 1 {
		t.Errorf("%d files after a week, want the one that is written to", len(l.files))
	}
	for range 30 {
		fill()
	}
	l.expire(now.Add(2 * time.Minute))
	if l.size > logSlack+logFileSize {
		t.Errorf("%d MiB have expired and are kept, want %d at most", l.size>>20, logSlack>>20)
	}
}

// The handlers are slow, and the agent restarts after the events have expired. The log must keep all
// unacknowledged events, even if they exceed the limit for expired events.
func TestExpiredEventsOfTheBacklogStayInTheLog(t *testing.T) {
	folder, now := t.TempDir(), time.Now()
	l, _ := openTestLog(t, folder, now)
	const count = 30_000
	var acknowledged []persist.Key
	for i := range count / 1000 {
		var group []loggedEvent
		for j := range 1000 {
			e := testEntry(i*1000+j, now.Add(5*time.Minute))
			e.raw, e.needsAck = bytes.Repeat([]byte{'x'}, 1000), true
			group = append(group, e)
			if j%3 == 0 {
				acknowledged = append(acknowledged, e.key)
			}
		}
		if err := l.appendEvents(group, journalSucceeds); err != nil {
			t.Fatal(err)
		}
	}
	l.backlog.acknowledge(acknowledged...)
	expire := func(l *log) {
		for range 24 * 30 { // 30 days
			now = now.Add(time.Hour)
			l.expire(now)
		}
	}
	expire(l)
	if err := l.close(); err != nil {
		t.Fatal(err)
	}
	l, all := openTestLog(t, folder, now)
	if want := count - len(acknowledged); len(all) != want {
		t.Errorf("after a restart %d events of the backlog are known, want %d", len(all), want)
	}
	for _, e := range all {
		l.backlog.acknowledge(e.key)
	}
	expire(l)
	if l.size > logFileSize+1<<20 {
		t.Errorf("the log has %d bytes after all events were acknowledged and have expired", l.size)
	}
}

func TestStartNeedsNoMemoryForEventsThatAreDoneAndExpired(t *testing.T) {
	const events, size = 8000, 500
	folder, now := t.TempDir(), time.Now()
	content := append([]byte(logMagic), logCluster[:]...)
	for i := range events {
		e := testEntry(i, now.Add(-time.Minute))
		e.raw = fmt.Appendf(nil, "%*d", size, i)
		content = appendLogEntry(content, logNeedsAck, e)
		if i != events/2 {
			content = appendLogEntry(content, logAcknowledged, e)
		}
	}
	if err := os.WriteFile(filepath.Join(folder, "events-000000000001.log"), content, 0o600); err != nil {
		t.Fatal(err)
	}
	var before, after runtime.MemStats
	seen := 0
	runtime.ReadMemStats(&before)
	l, got, err := openLog(folder, logCluster, now, func(loggedEvent) { seen++ })
	runtime.ReadMemStats(&after)
	if err != nil {
		t.Fatal(err)
	}
	defer l.close()
	if want := fmt.Sprintf("%*d", size, events/2); seen != events || len(got.unacknowledgedEvents) != 1 || string(got.unacknowledgedEvents[0].raw) != want {
		t.Errorf("read %d events, of which %q wait; want %d, of which %q waits", seen, describe(got.unacknowledgedEvents), events, want)
	}
	if used, limit := after.TotalAlloc-before.TotalAlloc, uint64(len(content)/10); used > limit {
		t.Errorf("allocated %d bytes, want at most %d", used, limit)
	}
}
