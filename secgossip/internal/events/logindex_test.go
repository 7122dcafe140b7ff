package events

import (
	"context"
	"encoding/binary"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// addToLog logs events, and acknowledges them if isHandled is true.
func addToLog(t *testing.T, l *log, isHandled bool, events ...loggedEvent) {
	t.Helper()
	if err := l.appendEvents(events, journalSucceeds); err != nil {
		t.Fatal(err)
	}
	for _, e := range events {
		if isHandled {
			l.backlog.acknowledge(e.key)
		}
	}
}

// listReadEvents opens a log with an index, and returns the events that it reads.
func listReadEvents(t *testing.T, folder string, now time.Time, index []obsoletePart) (read []string, waiting int) {
	t.Helper()
	l, content, err := openLog(folder, logCluster, now, func(e loggedEvent) { read = append(read, string(e.raw)) }, index...)
	if err != nil {
		t.Fatal(err)
	}
	defer l.close()
	return read, len(content.unacknowledgedEvents)
}

func TestStartSkipsOnlyObsoleteEvents(t *testing.T) {
	now := time.Now()
	soon, later, late := now.Add(time.Minute), now.Add(2*time.Minute), now.Add(time.Hour)
	for name, test := range map[string]struct {
		firstExpires time.Time
		isHandled    bool
		start        time.Time
		want         []string
	}{
		"expired and acknowledged": {soon, true, later, []string{"event 4"}},
		"unacknowledged":           {soon, false, later, []string{"event 0", "event 2", "event 4"}},
		"first file is valid":      {late, true, later, []string{"event 0", "event 2", "event 4"}},
		"clock was set back":       {soon, true, now, []string{"event 0", "event 2", "event 4"}},
	} {
		folder := t.TempDir()
		l, _ := openTestLog(t, folder, now)
		addToLog(t, l, false, testEntry(0, test.firstExpires))
		l, _ = openTestLog(t, folder, now) // each run starts a new file
		l.backlog.acknowledge(testEntry(0, now).key)
		addToLog(t, l, test.isHandled, testEntry(2, soon))
		l.markObsolete(later)
		addToLog(t, l, false, testEntry(4, late))
		read, waiting := listReadEvents(t, folder, test.start, l.listObsoleteParts())
		if !slices.Equal(read, test.want) || waiting != l.backlog.count {
			t.Errorf("%s: read %q, of which %d wait; want %q and %d", name, read, waiting, test.want, l.backlog.count)
		}
	}
}

func TestIndexOfARemovedFileHidesNoEvent(t *testing.T) {
	folder, now := t.TempDir(), time.Now()
	l, _ := openTestLog(t, folder, now)
	addToLog(t, l, true, testEntry(0, now.Add(-time.Minute)))
	l.markObsolete(now)
	index := l.listObsoleteParts()
	if err := os.Remove(l.files[0].path); err != nil {
		t.Fatal(err)
	}
	l, _ = openTestLog(t, folder, now) // uses the same file number
	addToLog(t, l, false, testEntry(2, now.Add(time.Hour)))
	if read, waiting := listReadEvents(t, folder, now, index); len(index) != 1 || waiting != 1 {
		t.Errorf("with %d parts in the index: read %q, of which %d wait; want 1 part and 1 waiting event", len(index), read, waiting)
	}
}

// openTestBus returns an unstarted Bus that has loaded a state folder.
func openTestBus(ctx context.Context, t *testing.T, folder string) *Bus {
	t.Helper()
	b := newTestBus(ctx)
	b.config.State.Path = folder
	if err := b.Open(must(persist.OpenJournal("", logCluster, time.Now()))(t)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.log.close() })
	return b
}

// numberedEntry returns an event for other nodes with a sequence number of the zero origin.
func numberedEntry(sequence uint32, life time.Duration) loggedEvent {
	raw := make([]byte, wire.OriginSignatureSize+1)
	binary.BigEndian.PutUint32(raw[12:], sequence)
	return loggedEvent{key: persist.Key{byte(sequence)}, expiresAt: time.Now().Add(life), raw: raw}
}

func TestSkippedEventsStayInTheSummary(t *testing.T) {
	for name, test := range map[string]struct {
		second        uint32
		isSummaryLost bool
		wantParts     int
	}{"no gap": {2, false, 1}, "gap": {100, false, 0}, "summary lost": {2, true, 0}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			folder := t.TempDir()
			addToLog(t, openTestBus(ctx, t, folder).log, true, numberedEntry(1, time.Minute), numberedEntry(test.second, time.Minute))
			b := openTestBus(ctx, t, folder)
			b.tasks.Go(b.repairLoop)
			b.tasks.Go(b.saveLoop)
			time.Sleep(time.Minute + quietInterval + 2*saveInterval)
			cancel()
			b.tasks.Wait()
			if test.isSummaryLost {
				if err := b.config.State.Remove(SummaryFile); err != nil {
					t.Fatal(err)
				}
			}
			b = openTestBus(ctx, t, folder)
			lacking, _ := b.store.lacksSequence(wire.OriginSequence{Sequence: test.second})
			if parts := len(b.log.listObsoleteParts()); lacking || parts != test.wantParts {
				t.Errorf("%s: skipped %d parts, and lacks the event: %t; want %d and false", name, parts, lacking, test.wantParts)
			}
		})
	}
}

func TestEventsOfEarlierRunsAreCachedOnlyIfAMemberLacksThem(t *testing.T) {
	folder := t.TempDir()
	addToLog(t, openTestBus(t.Context(), t, folder).log, true, numberedEntry(1, -time.Second), numberedEntry(2, time.Hour), numberedEntry(3, time.Hour))
	b := openTestBus(t.Context(), t, folder)
	for _, step := range []struct {
		next                 uint32
		wantSent, wantCached int
	}{{4, 0, 0}, {3, 1, 2}, {1, 2, 2}} {
		sent := b.EventsMissingFrom(wire.Summary{Entries: []wire.SummaryEntry{{NextSequence: step.next}}}, wire.MaxRepair)
		if cached := b.store.byAge.Len(); len(sent) != step.wantSent || cached != step.wantCached {
			t.Errorf("member needs event %d: sent %d and cached %d events, want %d and %d", step.next, len(sent), cached, step.wantSent, step.wantCached)
		}
	}
}
