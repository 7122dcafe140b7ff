package persist

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/pki"
)

var (
	journalNow     = time.Unix(1_800_000_000, 0)
	journalCluster = pki.ClusterID{1, 2, 3}
)

func openTestJournal(t *testing.T, path string, now time.Time) *Journal {
	t.Helper()
	j, err := OpenJournal(path, journalCluster, now)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { j.Close() })
	return j
}

func accept(t *testing.T, j *Journal, key byte, want bool) {
	t.Helper()
	got, err := j.Accept(Key{key}, journalNow.Add(time.Hour), journalNow)
	if err != nil || got != want {
		t.Errorf("event %d: got %t, %v, want %t", key, got, err, want)
	}
}

func TestEventIsAcceptedOnceAcrossRestarts(t *testing.T) {
	path := filepath.Join(t.TempDir(), "events.journal")
	j := openTestJournal(t, path, journalNow)
	accept(t, j, 1, true)
	accept(t, j, 1, false)
	accept(t, j, 2, true)
	// Do not close the journal, to simulate a crash.
	j = openTestJournal(t, path, journalNow)
	accept(t, j, 1, false)
	accept(t, j, 2, false)
	accept(t, j, 3, true)
}

func TestJournalForgetsExpiredEvents(t *testing.T) {
	path := filepath.Join(t.TempDir(), "events.journal")
	accept(t, openTestJournal(t, path, journalNow), 1, true)
	synctest.Test(t, func(t *testing.T) {
		later := openTestJournal(t, path, journalNow.Add(2*time.Hour))
		time.Sleep(maxEventLife)
		later.Expire(journalNow.Add(2*time.Hour + maxEventLife))
		if later.Has(Key{1}) {
			t.Error("an event is remembered when no clock can make it valid again")
		}
	})
	if size := len(readEntries(t, path)); size != 2*EntrySize {
		t.Errorf("the entries have %d bytes, expected only the owner and the start time", size)
	}
}

// readEntries returns a journal file without its reserve.
func readEntries(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	used := len(bytes.TrimRight(content, "\x00"))
	return content[:(used+EntrySize-1)/EntrySize*EntrySize]
}

func TestEntryTornByAPowerCutIsNoDamage(t *testing.T) {
	const start = sectorSize / EntrySize * EntrySize // of the first entry that lies in two sectors
	for name, test := range map[string]struct {
		from, to  int
		isDamaged bool
	}{
		"first sector lost":  {start, sectorSize, false},
		"second sector lost": {sectorSize, start + EntrySize, false},
		"other bytes lost":   {start + EntrySize - 4, start + EntrySize, true},
	} {
		path := filepath.Join(t.TempDir(), JournalFile)
		j := openTestJournal(t, path, journalNow)
		for key := range byte(20) {
			accept(t, j, key+1, true)
		}
		content := readEntries(t, path)
		clear(content[test.from:test.to])
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		j, err := OpenJournal(path, journalCluster, journalNow)
		if err != nil {
			t.Fatal(err)
		}
		if (j.DamageError() != nil) != test.isDamaged || j.Len() != 19 {
			t.Errorf("%s: got %d events and the damage %v, expected 19 events", name, j.Len(), j.DamageError())
		}
		j.Close()
	}
}

// The journal keeps an event that only seems expired because the host's clock was ahead at startup. It also keeps the
// time before which it lacks events.
func TestEventIsNotAcceptedAgainAfterAStartWithTheClockAhead(t *testing.T) {
	for _, lead := range []time.Duration{14 * time.Hour, 49 * time.Hour, 20 * 365 * 24 * time.Hour} {
		path, ahead := filepath.Join(t.TempDir(), JournalFile), journalNow.Add(lead)
		accept(t, openTestJournal(t, path, journalNow), 1, true)
		for start := range byte(2) {
			j := openTestJournal(t, path, ahead)
			j.Expire(ahead)
			if _, err := j.Accept(Key{2, start}, ahead.Add(time.Hour), ahead); err != nil {
				t.Fatal(err)
			}
			if err := j.rewriteLocked(); err != nil {
				t.Fatal(err)
			}
			accept(t, j, 1, false)
		}
		j := openTestJournal(t, path, journalNow.Add(time.Minute))
		accept(t, j, 1, false)
		if got := j.StartTime(journalNow.Add(time.Minute)); !got.Equal(journalNow) {
			t.Errorf("after a lead of %v: complete since %v, want %v", lead, got, journalNow)
		}
	}
}

// Without the tested rule, the node would reject all events until the wrong startup time is reached.
func TestJournalThatBeganWithTheClockAheadFollowsTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), JournalFile)
		for start := range 2 {
			j := openTestJournal(t, path, journalNow.Add(2*time.Hour))
			time.Sleep(time.Minute)
			for _, ahead := range []time.Duration{0, 2 * time.Hour, -time.Hour, 0} {
				j.Expire(journalNow.Add(ahead + time.Minute))
				if got, want := j.StartTime(journalNow.Add(ahead+time.Minute)), journalNow.Add(ahead); start == 0 && !got.Equal(want) || got.After(want) {
					t.Errorf("start %d, the clock %v ahead: complete since %v, want %v", start, ahead, got, want)
				}
			}
		}
	})
}

// A client whose event was refused may fire the event again.
func TestRefusedEventIsNotInTheJournalAfterACrash(t *testing.T) {
	path := filepath.Join(t.TempDir(), JournalFile)
	j := openTestJournal(t, path, journalNow)
	accept(t, j, 1, true)
	full := errors.New("full")
	entries := []Entry{{Key{2}, journalNow.Add(time.Hour)}, {Key{3}, journalNow.Add(time.Hour)}}
	if _, err := j.acceptEntries(entries, journalNow, func(*os.File) error { return full }); !errors.Is(err, full) {
		t.Errorf("got %v, want %v", err, full)
	}
	j = openTestJournal(t, path, journalNow) // the first journal stays open, as after a crash
	accept(t, j, 1, false)
	accept(t, j, 2, true)
	accept(t, j, 3, true)
}

// If the rewrite at startup fails, the journal appends to the intact old file.
func TestJournalThatCannotBeReplacedAtTheStartGoesOn(t *testing.T) {
	path := filepath.Join(t.TempDir(), JournalFile)
	accept(t, openTestJournal(t, path, journalNow), 1, true)
	// Block the temporary file with a non-empty folder, which even root cannot unlink.
	if err := os.MkdirAll(filepath.Join(path+".new", "x"), 0o700); err != nil {
		t.Fatal(err)
	}
	for key := range byte(3) {
		j := openTestJournal(t, path, journalNow.Add(-time.Minute)) // the start time in the file needs a correction
		accept(t, j, key+1, false)
		accept(t, j, key+2, true)
	}
}

func TestJournalCutAtEveryByteKeepsWholeEntries(t *testing.T) {
	path := filepath.Join(t.TempDir(), "events.journal")
	j := openTestJournal(t, path, journalNow)
	for key := range byte(3) {
		accept(t, j, key+1, true)
	}
	whole := readEntries(t, path)
	for n := range len(whole) + 1 {
		if err := os.WriteFile(path, whole[:n], 0o600); err != nil {
			t.Fatal(err)
		}
		j := openTestJournal(t, path, journalNow)
		// The first two entries are not events.
		events := max(0, n/EntrySize-2)
		if got, want := len(j.acceptedEvents), events; got != want {
			t.Errorf("cut to %d bytes: %d events are remembered, want %d", n, got, want)
		}
		accept(t, j, 9, true)
		if got := openTestJournal(t, path, journalNow); len(got.acceptedEvents) != events+1 {
			t.Errorf("cut to %d bytes: what was accepted afterwards is not remembered", n)
		}
	}
}

// The journal stores the time from which it has recorded every event. A restart keeps that time, and damage resets it.
func TestJournalKnowsForAnHourSinceWhenItIsComplete(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "events.journal")
	since := func(now time.Time, want time.Time, claim string) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			if got := openTestJournal(t, path, now).StartTime(now); !got.Equal(want) {
				t.Errorf("%s: complete since %v, want %v", claim, got, want)
			}
		})
	}
	later := journalNow.Add(time.Minute)
	since(journalNow, journalNow, "new")
	since(later, journalNow, "opened again")
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	content[3] ^= 1
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	since(later, later, "damaged")
	since(later.Add(maxEventLife-time.Millisecond), later, "while what was before may be valid")
	since(later.Add(maxEventLife), time.Time{}, "after that")
}

// A file without an owner entry was emptied and counts as damaged. A file that is missing, or was not renamed
// before a crash, counts as new.
func TestEmptiedJournalCountsAsLost(t *testing.T) {
	later := journalNow.Add(2 * maxEventLife)
	for claim, test := range map[string]struct {
		change  func(path string) error
		since   time.Time // expected value at the next startup
		damaged bool
	}{
		"untouched": {func(string) error { return nil }, journalNow, false},
		"emptied":   {func(path string) error { return os.Truncate(path, 0) }, later, true},
		"cut short": {func(path string) error { return os.Truncate(path, EntrySize-1) }, later, true},
		"without its beginning": {func(path string) error {
			content, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			return os.WriteFile(path, content[EntrySize:], 0o600)
		}, later, true},
		"with an entry that does not read": {func(path string) error {
			content, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			return os.WriteFile(path, append(content, bytes.Repeat([]byte("x"), EntrySize)...), 0o600)
		}, later, true},
		"gone":             {os.Remove, later, false},
		"not yet in place": {func(path string) error { return os.Rename(path, path+".new") }, later, false},
	} {
		path := filepath.Join(t.TempDir(), "events.journal")
		open := func(now time.Time) *Journal {
			j, err := OpenJournal(path, journalCluster, now)
			if err != nil {
				t.Fatal(err)
			}
			return j
		}
		j := open(journalNow)
		accept(t, j, 1, true)
		j.Close()
		j = open(later.Add(-time.Minute)) // by now the journal counts as complete
		j.Close()
		if err := test.change(path); err != nil {
			t.Fatal(err)
		}
		for start := range 2 { // the second startup keeps j.completeSince, but reports no damage
			j = open(later)
			if !j.completeSince.Equal(test.since) {
				t.Errorf("%s: complete since %v, want %v", claim, j.completeSince, test.since)
			}
			if err := j.DamageError(); (err != nil) != (test.damaged && start == 0) {
				t.Errorf("%s: at start %d: %v", claim, start, err)
			}
			j.Close()
		}
	}
}

// A memory-only journal is complete only since its creation. A journal that was created while the clock was
// ahead must not reject all events until that time.
func TestNoJournalBeginsInTheFuture(t *testing.T) {
	if got := openTestJournal(t, "", journalNow).completeSince; !got.Equal(journalNow) {
		t.Errorf("in memory: complete since %v, want %v", got, journalNow)
	}
	path := filepath.Join(t.TempDir(), JournalFile)
	openTestJournal(t, path, journalNow.Add(24*time.Hour)).Close()
	if got := openTestJournal(t, path, journalNow).completeSince; !got.Equal(journalNow) {
		t.Errorf("with the clock set back: complete since %v, want %v", got, journalNow)
	}
}

func TestDamagedEntryHidesNoOther(t *testing.T) {
	path := filepath.Join(t.TempDir(), "events.journal")
	j := openTestJournal(t, path, journalNow)
	for key := range byte(3) {
		accept(t, j, key+1, true)
	}
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for bit := range EntrySize * 8 {
		damaged := bytes.Clone(whole)
		damaged[3*EntrySize+bit/8] ^= 1 << (bit % 8)
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		j := openTestJournal(t, path, journalNow)
		accept(t, j, 1, false)
		accept(t, j, 3, false)
		if len(j.acceptedEvents) != 2 {
			t.Errorf("bit %d flipped: %d events are remembered, want 2", bit, len(j.acceptedEvents))
		}
	}
}

func TestDamagedJournalIsPutAsideAndReportedOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "events.journal")
	j := openTestJournal(t, path, journalNow)
	accept(t, j, 1, true)
	if err := j.DamageError(); err != nil {
		t.Errorf("a new one: got %v", err)
	}
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for i, content := range [][]byte{bytes.Repeat([]byte("x"), 3*EntrySize), append([]byte{^whole[0]}, whole[1:]...)} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := openTestJournal(t, path, journalNow).DamageError(); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), path) {
			t.Errorf("file %d: got %v, want that it is damaged, by name", i, err)
		}
		if got, err := os.ReadFile(path + ".bad"); err != nil || !bytes.Equal(got, content) {
			t.Errorf("file %d, put aside: got %x, %v, want it as it was", i, got, err)
		}
		if err := openTestJournal(t, path, journalNow).DamageError(); err != nil {
			t.Errorf("file %d, at the start after that: got %v", i, err)
		}
	}
	// A last entry that a crash has truncated does not count as damage.
	if err := os.WriteFile(path, whole[:len(whole)-1], 0o600); err != nil {
		t.Fatal(err)
	}
	if err := openTestJournal(t, path, journalNow).DamageError(); err != nil {
		t.Errorf("cut short: got %v", err)
	}
}

func TestEventIsRefusedWhenTheJournalCannotBeWritten(t *testing.T) {
	j := openTestJournal(t, filepath.Join(t.TempDir(), "events.journal"), journalNow)
	j.file.Close()
	ok, err := j.Accept(Key{1}, journalNow.Add(time.Hour), journalNow)
	if ok || !errors.Is(err, fs.ErrClosed) {
		t.Errorf("got %t, %v, want a refusal with the cause", ok, err)
	}
	if _, known := j.acceptedEvents[Key{1}]; known {
		t.Error("the refused event counts as seen")
	}
}

func TestJournalIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := openTestJournal(t, "", journalNow)
		for i := range maxJournalEvents {
			j.acceptedEvents[Key{byte(i), byte(i >> 8), byte(i >> 16), 1}] = journalNow.Add(time.Hour).UnixMilli()
		}
		if ok, err := j.Accept(Key{2}, journalNow.Add(time.Hour), journalNow); ok || !errors.Is(err, errJournalFull) {
			t.Errorf("got %t, %v, want errJournalFull", ok, err)
		}
		// The journal has room again after the events have expired.
		time.Sleep(2 * time.Hour)
		if ok, err := j.Accept(Key{2}, journalNow.Add(3*time.Hour), journalNow.Add(2*time.Hour)); !ok || err != nil {
			t.Errorf("got %t, %v, want it accepted", ok, err)
		}
	})
}

func TestJournalThatCannotBeOpenedIsAnError(t *testing.T) {
	if j, err := OpenJournal(filepath.Join(t.TempDir(), "missing", "events.journal"), journalCluster, journalNow); err == nil {
		j.Close()
		t.Error("a journal in a folder that is not there was opened")
	}
}

// Every entry that parses is encoded to the same bytes again.
func FuzzJournalEntry(f *testing.F) {
	f.Add(appendEntry(nil, Key{1}, journalNow))
	f.Add(make([]byte, EntrySize))
	f.Fuzz(func(t *testing.T, b []byte) {
		key, expires, ok := parseEntry(b)
		if ok && !bytes.Equal(appendEntry(nil, key, expires), b) {
			t.Errorf("%x is read and written differently", b)
		}
	})
}

func TestLiveEntryAfterManyExpiredEntriesIsLoaded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "events.journal")
	var content []byte
	for i := range maxJournalEvents + 10 {
		content = appendEntry(content, Key{byte(i), byte(i >> 8), byte(i >> 16), 1}, journalNow.Add(-time.Second))
	}
	content = appendEntry(content, Key{7}, journalNow.Add(time.Hour))
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	j := openTestJournal(t, path, journalNow)
	accept(t, j, 7, false)
	if len(j.acceptedEvents) != 1 {
		t.Errorf("%d events are remembered, want 1", len(j.acceptedEvents))
	}
}

func TestOversizedJournalIsLoadedUpToTheLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), JournalFile)
	content := appendEntry(nil, Key(journalCluster[:16]), neverExpires)
	for i := range maxJournalEvents + 10 {
		content = appendEntry(content, Key{byte(i), byte(i >> 8), byte(i >> 16), 1}, journalNow.Add(time.Hour))
	}
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := openTestJournal(t, path, journalNow).Len(); got != maxJournalEvents {
		t.Errorf("%d events are remembered, want %d", got, maxJournalEvents)
	}
}

func TestTooLargeAJournalKeepsWhatExpiresLast(t *testing.T) {
	j := openTestJournal(t, "", journalNow)
	for i := range byte(5) {
		j.acceptedEvents[Key{i}] = journalNow.Add(time.Duration(i*3%5) * time.Minute).UnixMilli()
	}
	dropEarliestExpiring(j.acceptedEvents, 2)
	for i := range byte(5) {
		if _, kept := j.acceptedEvents[Key{i}]; kept != (i*3%5 >= 3) {
			t.Errorf("event that expires in %d minutes: kept %t", i*3%5, kept)
		}
	}
}

func TestJournalFileShrinksWhileRunning(t *testing.T) {
	path := filepath.Join(t.TempDir(), "events.journal")
	content := appendEntry(nil, Key(journalCluster[:16]), neverExpires)
	for i := range minCompactSize/EntrySize + 1 {
		content = appendEntry(content, Key{byte(i), byte(i >> 8), byte(i >> 16), 1}, journalNow.Add(time.Minute))
	}
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	later := journalNow.Add(2 * time.Minute)
	synctest.Test(t, func(t *testing.T) {
		j := openTestJournal(t, path, journalNow)
		j.compactAt = j.size + EntrySize // one more event triggers the rewrite
		accept(t, j, 2, true)
		time.Sleep(2 * time.Minute)
		if ok, err := j.Accept(Key{3}, later.Add(time.Hour), later); !ok || err != nil {
			t.Fatalf("got %t, %v, want it accepted", ok, err)
		}
	})
	if size := len(readEntries(t, path)); size != 3*EntrySize {
		t.Errorf("the entries have %d bytes, expected the owner and two events", size)
	}
	// The events from before and after the rewrite survive a restart.
	j := openTestJournal(t, path, later)
	accept(t, j, 2, false)
	accept(t, j, 3, false)
}

func TestJournalContinuesIfCompactionFails(t *testing.T) {
	path := filepath.Join(t.TempDir(), "events.journal")
	j := openTestJournal(t, path, journalNow)
	j.compactAt = 1
	// Block the temporary file with a non-empty folder, which even root cannot unlink.
	if err := os.MkdirAll(filepath.Join(path+".new", "x"), 0o700); err != nil {
		t.Fatal(err)
	}
	accept(t, j, 1, true)
	accept(t, j, 2, true)
	if err := os.RemoveAll(path + ".new"); err != nil {
		t.Fatal(err)
	}
	j = openTestJournal(t, path, journalNow)
	accept(t, j, 1, false)
	accept(t, j, 2, false)
}

func TestFullJournalIsSearchedOnceASecond(t *testing.T) {
	j := openTestJournal(t, "", journalNow)
	now := journalNow
	search := func() bool {
		j.acceptedEvents[Key{1}] = now.Add(-time.Hour).UnixMilli()
		j.dropExpiredLocked(now)
		return len(j.acceptedEvents) == 0
	}
	for _, step := range []struct {
		wait time.Duration
		want bool
	}{{0, true}, {0, false}, {scanInterval - 1, false}, {1, true}, {-time.Hour, true}} {
		now = now.Add(step.wait)
		if got := search(); got != step.want {
			t.Errorf("%v later: searched %t, want %t", step.wait, got, step.want)
		}
	}
}

func TestAFullJournalIsBusy(t *testing.T) {
	if !errors.Is(errJournalFull, ErrBusy) {
		t.Errorf("%v is not %v", errJournalFull, ErrBusy)
	}
}

// An unsynced entry would be lost in a power cut. The test uses the null device, which accepts writes but
// fails to sync.
func TestEventIsAcceptedOnlyOnceItIsSynced(t *testing.T) {
	j := openTestJournal(t, filepath.Join(t.TempDir(), JournalFile), journalNow)
	j.file.Close()
	var err error
	if j.file, err = os.OpenFile(os.DevNull, os.O_RDWR, 0); err != nil {
		t.Fatal(err)
	}
	if _, err := j.file.WriteAt([]byte{0}, 0); err != nil {
		t.Skip("this system's null device takes nothing at an offset:", err)
	}
	size := j.size
	if fresh, err := j.Accept([16]byte{1}, journalNow.Add(time.Minute), journalNow); err == nil || fresh {
		t.Errorf("got %v, %v, want an error: nothing is on disk", fresh, err)
	}
	if j.size != size {
		t.Errorf("the next entry is written at %d, want %d: over the one that was refused", j.size, size)
	}
	if err := j.Probe(); err == nil {
		t.Error("the disk is said to take entries again")
	}
}

func TestEventsInABatchAreAcceptedOnceEach(t *testing.T) {
	path := filepath.Join(t.TempDir(), "events.journal")
	j := openTestJournal(t, path, journalNow)
	accept(t, j, 1, true)
	end := journalNow.Add(time.Hour)
	fresh, err := j.AcceptWithoutSync([]Entry{{Key{1}, end}, {Key{2}, end}, {Key{2}, end}, {Key{3}, end}}, journalNow)
	if want := []bool{false, true, false, true}; err != nil || !slices.Equal(fresh, want) {
		t.Errorf("got %v, %v, want %v", fresh, err, want)
	}
	again := openTestJournal(t, path, journalNow)
	for key := range byte(3) {
		accept(t, again, key+1, false)
	}
}

func TestJournalOfAnotherClusterIsRefusedAndStays(t *testing.T) {
	path := filepath.Join(t.TempDir(), JournalFile)
	j := openTestJournal(t, path, journalNow)
	accept(t, j, 1, true)
	j.Close()
	before, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := OpenJournal(path, pki.ClusterID{1}, journalNow); !errors.Is(err, pki.ErrForeign) || !strings.Contains(err.Error(), path) {
		t.Errorf("got %v, want %v with its name", err, pki.ErrForeign)
	}
	if got, err := os.ReadFile(path); !bytes.Equal(got, before) {
		t.Errorf("the journal was touched (%v)", err)
	}
}

// Unsynced entries may be zeros after a power cut. That is not damage, because these events are on disk in
// another file. The earlier entries stay valid.
func TestZerosOfAPowerCutAreNoDamage(t *testing.T) {
	path := filepath.Join(t.TempDir(), JournalFile)
	j := openTestJournal(t, path, journalNow)
	accept(t, j, 1, true)
	if _, err := j.AcceptWithoutSync([]Entry{{Key{2}, journalNow.Add(time.Hour)}, {Key{3}, journalNow.Add(time.Hour)}}, journalNow); err != nil {
		t.Fatal(err)
	}
	size := j.size
	j.Close()
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err == nil {
		_, err = file.WriteAt(make([]byte, 2*EntrySize), size-2*EntrySize)
		err = errors.Join(err, file.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	again := openTestJournal(t, path, journalNow)
	if again.DamageError() != nil || !again.completeSince.Equal(j.completeSince) {
		t.Errorf("the journal is damaged (%v), and complete since %v", again.DamageError(), again.completeSince)
	}
	accept(t, again, 1, false)
	accept(t, again, 2, true)
}

// The journal frees the memory of expired events even if no new event arrives, and keeps the unexpired
// events.
func TestIdleJournalDropsExpiredEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := openTestJournal(t, "", time.Now())
		for i, life := range []time.Duration{time.Minute, 3 * time.Minute} {
			if fresh, err := j.Accept(Key{byte(i + 1)}, time.Now().Add(life), time.Now()); err != nil || !fresh {
				t.Fatal(fresh, err)
			}
		}
		for _, test := range []struct {
			after time.Duration
			want  int
		}{{0, 2}, {expireEvery + time.Second, 1}, {2 * time.Minute, 0}} {
			time.Sleep(test.after)
			j.Expire(time.Now())
			if j.Len() != test.want {
				t.Errorf("after %v more %d events are remembered, want %d", test.after, j.Len(), test.want)
			}
		}
	})
}

// Threat C05: the journal drops expired events while the host's clock is ahead. An event that has run must
// not run again after the clock is corrected.
func TestEventIsNotAcceptedAgainAfterTheClockWasAhead(t *testing.T) {
	for _, full := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			j := openTestJournal(t, "", time.Now())
			expires := time.Now().Add(time.Hour)
			fire := func() bool {
				fresh, err := j.Accept(Key{1}, expires, time.Now())
				return fresh || err != nil
			}
			fire()
			for range 50 {
				time.Sleep(time.Minute)
				ahead := time.Now().Add(24 * time.Hour)
				if full {
					j.dropExpiredLocked(ahead)
				} else {
					j.Expire(ahead)
				}
				if fire() {
					t.Fatal("the event is accepted again")
				}
			}
			time.Sleep(time.Hour)
			j.Expire(time.Now())
			if j.Len() > 0 {
				t.Error("the event is remembered when it has expired")
			}
		})
	}
}

// The host booted with a clock that was behind, and the clock was corrected later.
func TestJournalForgetsEventsAfterTheClockWasSetAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const behind = 1000 * time.Hour
		j := openTestJournal(t, "", time.Now().Add(-behind))
		for i := range 5 * 60 {
			if _, err := j.Accept(Key{byte(i), byte(i >> 8), 1}, time.Now().Add(5*time.Minute), time.Now()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			j.Expire(time.Now())
		}
		if got := j.Len(); got > 10 {
			t.Errorf("%d events are remembered, one a minute, which live for five minutes", got)
		}
	})
}

// Suspending the host does not move the time since which a new journal is complete.
func TestJournalKnowsItsBeginningAfterASuspension(t *testing.T) {
	j := openTestJournal(t, "", journalNow)
	const night = 8 * time.Hour
	j.clock.suspendedAtOpen -= night
	if since := j.StartTime(journalNow.Add(night)); since.After(journalNow) {
		t.Errorf("it is complete since %v, and began at %v", since, journalNow)
	}
}

func TestOnlyAJournalThatIsMostlyObsoleteIsRewrittenAfterAnHour(t *testing.T) {
	for obsolete, wantRewritten := range map[int]bool{0: false, 5: false, 20: true} {
		path := filepath.Join(t.TempDir(), JournalFile)
		content := appendEntry(nil, Key(journalCluster[:16]), neverExpires)
		for i := range byte(10 + obsolete) {
			expires := journalNow.Add(time.Minute)
			if i >= 10 {
				expires = journalNow.Add(-48 * time.Hour)
			}
			content = appendEntry(content, Key{1, i}, expires)
		}
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		before, _ := os.Stat(path)
		synctest.Test(t, func(t *testing.T) {
			j := openTestJournal(t, path, journalNow)
			accept(t, j, 2, true)
			time.Sleep(maxEventLife)
			j.Expire(journalNow)
		})
		after, _ := os.Stat(path)
		if isRewritten := !os.SameFile(before, after); isRewritten != wantRewritten {
			t.Errorf("with %d obsolete entries: rewritten %t, want %t", obsolete, isRewritten, wantRewritten)
		}
		if got := openTestJournal(t, path, journalNow).Len(); got != 11 {
			t.Errorf("with %d obsolete entries: %d events after the next start, want 11", obsolete, got)
		}
	}
}
