package runlog

import (
	"bytes"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/test/disktest"
)

// The job of a failed event and of a running event must never start again, or count as done or not run.
func TestDamagedByteGivesNoFalseStateAndNoSecondStart(t *testing.T) {
	folder := t.TempDir()
	l := startLog(t, folder)
	failed, running := newEvent(1), newEvent(2)
	runJob(t, l, failed, "app", outcome.Failed)
	check(t, l.Begin(deliverTo(l, running, "app")[0], newStart(false)))
	check(t, l.Close())
	content := readLines(t, folder)
	for at, original := range content {
		for _, value := range []byte{original ^ 1, 0, '\n'} {
			isSectorEnd := at%sectorSize == sectorSize-1 && content[at-1] == '\n'
			if value == 0 && isSectorEnd {
				continue // a power cut leaves the same file
			}
			damaged := slices.Clone(content)
			damaged[at] = value
			writeFile(t, folder, FileName, damaged)
			l := Open(Config{Folder: folder, HasRunBefore: true}, noLog)
			for _, d := range []Delivery{failed, running} {
				ref := deliverTo(l, d, "app")[0]
				got := listStates(l, d)
				if ref != (Ref{}) || len(got) != 1 ||
					!slices.Contains([]outcome.State{outcome.Failed, outcome.Interrupted, outcome.Unknown}, got[0]) {
					t.Fatalf("byte %d is %#x: got %q and %v, want no start and no false state", at, value, got, ref)
				}
			}
		}
	}
}

func TestTornLastLineKeepsTheEarlierState(t *testing.T) {
	folder := t.TempDir()
	l := startLog(t, folder)
	queued, ended := newEvent(1), newEvent(2)
	deliverTo(l, queued, "app")
	runJob(t, l, ended, "app", outcome.Done)
	check(t, l.Close())
	content := readLines(t, folder)
	start := bytes.LastIndexByte(content[:len(content)-1], '\n') + 1
	for size := start; size < len(content); size++ {
		want := outcome.Interrupted
		if size == len(content)-1 { // only the newline is missing
			want = outcome.Done
		}
		writeFile(t, folder, FileName, append(slices.Clone(content[:size]), make([]byte, size%2*600)...))
		for range 2 { // the second start reads the lines that the first start has appended
			l := openLog(t, folder)
			checkStates(t, l, queued, outcome.Queued)
			checkStates(t, l, ended, want)
			if size%16 == 0 || want == outcome.Done {
				check(t, l.Sync())
			}
			check(t, l.Close())
		}
	}
}

func TestLostSectorIsDamageOnlyIfItWasSynced(t *testing.T) {
	for isSynced, want := range map[bool]outcome.State{false: outcome.Queued, true: outcome.Unknown} {
		folder := t.TempDir()
		l := startLog(t, folder)
		deliverTo(l, newEvent(0), "app")
		check(t, l.Sync())
		for i := range 20 {
			deliverTo(l, newEvent(1+i), "app")
			if isSynced {
				check(t, l.Sync())
			}
		}
		check(t, l.Close())
		content := readLines(t, folder)
		clear(content[2*sectorSize : 3*sectorSize])
		writeFile(t, folder, FileName, content)
		checkStates(t, openLog(t, folder), newEvent(0), want)
	}
}

func TestLostFileStartsOnlyNewEvents(t *testing.T) {
	l := openLog(t, t.TempDir())
	for isFromLog, want := range map[bool]outcome.State{true: outcome.Unknown, false: outcome.Queued} {
		d := newEvent(len(l.records))
		d.IsFromLog = isFromLog
		deliverTo(l, d, "app")
		checkStates(t, l, d, want)
	}
}

func TestUnreadableFileIsRetriedBeforeAStart(t *testing.T) {
	folder := t.TempDir()
	l := startLog(t, folder)
	runJob(t, l, newEvent(1), "app", outcome.Done)
	check(t, l.Close())
	restore := disktest.MakeUnreadable(t, filepath.Join(folder, FileName))
	l = openLog(t, folder)
	again, fresh := deliverTo(l, newEvent(1), "app")[0], deliverTo(l, newEvent(2), "app")[0]
	if err := l.Begin(fresh, newStart(false)); err == nil {
		t.Error("got a start, want the error of the file")
	}
	restore()
	if err := l.Begin(again, newStart(false)); err != ErrEnded {
		t.Errorf("got %v for the event that has run, want %v", err, ErrEnded)
	}
	check(t, l.Begin(fresh, newStart(false)))
}

func TestStateOfALaterReleaseIsUnknown(t *testing.T) {
	folder, d := t.TempDir(), newEvent(1)
	check(t, startLog(t, folder).Close())
	r := d.Record
	r.Jobs = []Job{{Key: "app", State: outcome.Done}, {Key: "dump", State: "paused"}}
	writeFile(t, folder, FileName, appendLine(readLines(t, folder), 0, line{Record: r}))
	l := openLog(t, folder)
	refs := deliverTo(l, d, "app", "dump")
	if got, _ := l.Lookup(d.ID); !got.Has("paused") || got.IsOpen() || refs[1] != (Ref{}) {
		t.Errorf("got %+v and %v, want the unchanged state and no start", got, refs)
	}
}

// One event of a batch has no job, and the other event has failed.
func TestLostRecordDoesNotBecomeNoHandler(t *testing.T) {
	for _, fate := range []string{"damaged", "pruned"} {
		folder := t.TempDir()
		l := startLog(t, folder)
		passed, dropped := newEvent(0), newEvent(0)
		dropped.ID = outcome.BatchOf(passed.ID) + "01"
		deliverTo(l, passed)
		l.EndUndelivered(dropped, []Candidate{{Name: "app"}}, outcome.Expired, "")
		if got, _ := l.Lookup(passed.ID); got == nil {
			t.Fatal("got no record of the event without a job, want a record")
		}
		if fate == "damaged" {
			writeFile(t, folder, FileName, bytes.Replace(readLines(t, folder), []byte("expired"), []byte("expirex"), 1))
			l = openLog(t, folder)
		} else {
			refuseEvents(l, 1, 2*MaxEnded)
		}
		if got, _ := l.Lookup(dropped.ID); got != nil {
			t.Errorf("%s: got %+v, want no record", fate, got)
		}
	}
}

func TestDamagedHeaderKeepsTheResults(t *testing.T) {
	folder := t.TempDir()
	l := startLog(t, folder)
	runJob(t, l, newEvent(1), "app", outcome.Done)
	deliverTo(l, newEvent(2), "app")
	check(t, l.Close())
	writeFile(t, folder, FileName, bytes.Replace(readLines(t, folder), []byte("Format"), []byte("Formax"), 1))
	for range 2 { // the second start reads the repaired file
		l = openLog(t, folder)
		check(t, l.Sync())
		deliverTo(l, newEvent(3), "app")
		checkStates(t, l, newEvent(1), outcome.Done)
		checkStates(t, l, newEvent(2), outcome.Unknown)
		checkStates(t, l, newEvent(3), outcome.Unknown)
		check(t, l.Close())
	}
}

func TestForeignFileIsNeitherUsedNorChanged(t *testing.T) {
	for want, found := range map[string]header{
		"has the format of a later version": {Format: format + 1},
		"belongs to another cluster":        {Format: format, Cluster: "01"},
	} {
		folder, content := t.TempDir(), appendLine(nil, 0, line{Header: &found})
		writeFile(t, folder, FileName, content)
		l := openLog(t, folder)
		err := l.Begin(deliverTo(l, newEvent(1), "app")[0], newStart(false))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		_ = l.Sync() // returns the same error
		if got := readLines(t, folder); !bytes.Equal(got, content) {
			t.Errorf("got %q, want the unchanged file %q", got, content)
		}
	}
}
