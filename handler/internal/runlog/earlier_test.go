package runlog

import (
	"crypto/sha256"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/verdict"
)

// newEarlierJournal returns the journal of an earlier release without runs.
func newEarlierJournal() []byte { return appendEntry(nil, entryKey{}, math.MaxInt64) }

// listEarlierFiles returns the files of an earlier release. Event 1 is done, 2 has failed, 3 is running, 4 is queued,
// an idempotent job is running for 5, and the program for 6 was not executed.
func listEarlierFiles() map[string][]byte {
	journal := newEarlierJournal()
	var outcomes []byte
	for i, counts := range []string{"0 1 0", "0 1 1", "1 0 0", "1 0 0", "1 0 0", "1 0 0"} {
		d := newEvent(1 + i)
		outcomes = fmt.Appendf(outcomes, "%s %s 0 0 0 %d", d.ID, counts, d.Expires/1000)
		if i > 0 { // the oldest releases have no further fields
			outcomes = fmt.Appendf(outcomes, " deploy %d false %t 1", d.LTime, i != 3)
		}
		outcomes = append(outcomes, '\n')
		if i != 3 {
			key := sha256.Sum256([]byte("3:app5:alice32:" + d.ID))
			journal = appendEntry(journal, entryKey(key[:]), d.Expires+1+int64(i))
		}
	}
	run := func(number int, isNotRun bool) []byte {
		return fmt.Appendf(nil, `{"Handler":"app","NotRun":%t,"Event":{"Kind":"user","Name":"deploy","EventID":%q}}`,
			isNotRun, newEvent(number).ID)
	}
	return map[string][]byte{
		FileName: journal, "outcomes": outcomes,
		"unfinished/3.run": run(3, false), "unfinished/5.json": run(5, false),
		"unfinished/6.json": run(6, true), "unfinished/6.run": run(6, false),
		"unfinished/4.json.new": run(4, false), "unfinished/empty.run": nil, "unfinished/folder.json/x": nil,
	}
}

func TestFilesOfEarlierReleasesAreConverted(t *testing.T) {
	// Each step lists the old files that a kill after the rewrite has left.
	for step, leftovers := range map[string][]string{
		"complete":        nil,
		"no rewrite":      nil,
		"nothing removed": {"outcomes", "unfinished/3.run", "unfinished/6.run"},
		"traces left":     {"unfinished/3.run", "unfinished/6.run"},
	} {
		t.Run(step, func(t *testing.T) {
			folder, files := t.TempDir(), listEarlierFiles()
			for name, content := range files {
				writeFile(t, folder, name, content)
			}
			if step == "no rewrite" { // as on a full disk, no new file can be created
				writeFile(t, folder, FileName+".new/x", nil)
			}
			check(t, openLog(t, folder).Close())
			if got, _ := os.ReadFile(filepath.Join(folder, FileName)); string(got) != string(files[FileName]) {
				t.Error("got a changed file after a failed startup, want the file of the earlier release")
			}
			for start := range 3 {
				l := openLog(t, folder)
				check(t, l.Sync())
				for i, want := range []outcome.State{outcome.Done, outcome.Failed, outcome.Interrupted} {
					deliverTo(l, newEvent(1+i), "app")
					checkStates(t, l, newEvent(1+i), want)
				}
				stored := l.TakeStoredEvents()
				switch start {
				case 1:
					runJob(t, l, newEvent(4), "app", outcome.Done)
					for _, event := range stored {
						check(t, l.Begin(event.Ref, newStart(true)))
						l.End(event.Ref, Result{State: outcome.Done})
					}
					fallthrough
				case 0:
					if len(stored) != 2 || !stored[0].Ref.IsRepeat || stored[1].Ref.IsRepeat {
						t.Fatalf("start %d: got %+v, want a second attempt and a first attempt", start+1, stored)
					}
				default:
					want := outcome.Done
					if step == "no rewrite" { // only the starts were stored
						want = outcome.Interrupted
					}
					for number := 4; number <= 6; number++ {
						checkNoStart(t, l, newEvent(number), "app")
						checkStates(t, l, newEvent(number), want)
					}
					if len(stored) > 0 {
						t.Errorf("got the stored events %+v, want no further attempt", stored)
					}
				}
				check(t, l.Close())
				if _, err := os.Stat(filepath.Join(folder, "outcomes")); (err == nil) != (step == "no rewrite") {
					t.Errorf("got %v for the old results, want them only until a rewrite", err)
				}
				for _, name := range leftovers {
					writeFile(t, folder, name, files[name])
				}
			}
		})
	}
}

func TestRunWithOnlyAHashDoesNotStartAgain(t *testing.T) {
	folder := t.TempDir()
	writeFile(t, folder, FileName, listEarlierFiles()[FileName])
	l := openLog(t, folder)
	deliverTo(l, newEvent(3), "app")
	checkStates(t, l, newEvent(3), outcome.Interrupted)
}

// An earlier release has started two jobs, and has lost their counts. The upgrade renames the second job.
func TestRenamedJobOfAnEarlierReleaseDoesNotStartAgain(t *testing.T) {
	folder, d, journal := t.TempDir(), newEvent(1), newEarlierJournal()
	for _, job := range []string{"app", "cache"} {
		journal = appendEntry(journal, hashRun(job, d.Record), d.Expires)
	}
	writeFile(t, folder, FileName, journal)
	checkNoStart(t, openLog(t, folder), d, "app", "cache2")
}

// Only a hash shows that a job has begun. That hash may belong to a renamed job, or to another event of the same batch.
func TestUnexplainedHashMakesAQueuedJobUnknown(t *testing.T) {
	for hasOtherEvent, want := range map[bool]outcome.State{false: outcome.Unknown, true: outcome.Queued} {
		folder, d, other := t.TempDir(), newEvent(1), newEvent(2)
		outcomes := fmt.Appendf(nil, "%s 1 0 0 0 0 0 %d\n", d.ID, d.Expires/1000)
		hash := hashRun("previous-name", d.Record)
		if hasOtherEvent {
			outcomes = fmt.Appendf(outcomes, "%s 0 1 0 0 0 0 %d\n", other.ID, d.Expires/1000)
			hash = hashRun("app", other.Record)
		}
		writeFile(t, folder, FileName, appendEntry(newEarlierJournal(), hash, d.Expires))
		writeFile(t, folder, "outcomes", outcomes)
		l := openLog(t, folder)
		deliverTo(l, d, "app")
		checkStates(t, l, d, want)
	}
}

func TestBatchContinuesAfterARestartWithoutAConversion(t *testing.T) {
	folder, done := t.TempDir(), newEvent(0)
	queued := done
	queued.ID = outcome.BatchOf(done.ID) + "01"
	writeFile(t, folder, FileName, newEarlierJournal())
	writeFile(t, folder, FileName+".new/x", nil) // as on a full disk, no new file can be created
	l := openLog(t, folder)
	runJob(t, l, done, "app", outcome.Done)
	check(t, l.Close())

	l = openLog(t, folder)
	checkNoStart(t, l, done, "app")
	runJob(t, l, queued, "app", outcome.Done)
	checkStates(t, l, queued, outcome.Done)
}

func TestDamagedEntryOfAnEarlierReleaseGivesUnknown(t *testing.T) {
	for at, want := range map[int]outcome.State{0: outcome.Unknown, entrySize: outcome.Unknown,
		2 * entrySize: outcome.Queued} {
		folder, d := t.TempDir(), newEvent(1)
		journal := appendEntry(newEarlierJournal(), entryKey{1}, 1)
		journal = append(journal, 0) // a partial entry is no damage
		journal[at] ^= 1
		writeFile(t, folder, FileName, journal)
		l := openLog(t, folder)
		deliverTo(l, d, "app")
		checkStates(t, l, d, want)
	}
}

func TestConvertedCountsStayTheSame(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for range 1000 {
		want := verdict.Counts{
			Waiting: random.Uint32N(3), Runs: 1 + random.Uint32N(3), Failures: random.Uint32N(2),
			Dropped: random.Uint32N(3), Removed: random.Uint32N(3), Missed: random.Uint32N(2),
		}
		r, ok := convertOutcome(fmt.Sprintln(newEvent(1).ID, want.Waiting, want.Runs, want.Failures,
			want.Dropped, want.Removed, want.Missed, 1))
		event := &secgossipv1.EventState{HasRecord: true}
		for _, job := range r.Jobs {
			event.Jobs = append(event.Jobs, &secgossipv1.JobState{State: string(job.State)})
		}
		if got := verdict.CountJobs(event); !ok || got != want {
			t.Fatalf("got %+v and %t, want %+v", got, ok, want)
		}
	}
}

// Whatever an old file contains, the converted records must be readable after a restart.
func FuzzEarlierFiles(f *testing.F) {
	files := listEarlierFiles()
	f.Add(files[FileName], files["outcomes"], files["unfinished/5.json"])
	f.Add([]byte{}, []byte("x 1"), []byte(`{"Event":{"Kind":"user"}}`))
	f.Fuzz(func(t *testing.T, journal, outcomes, unfinished []byte) {
		folder := t.TempDir()
		writeFile(t, folder, "outcomes", outcomes)
		writeFile(t, folder, "unfinished/a.json", unfinished)
		old, err := readEarlierFiles(folder, journal)
		if err != nil || old.size > int64(len(journal)) {
			t.Fatalf("got %v and %d bytes of entries, want at most %d", err, old.size, len(journal))
		}
		for _, r := range old.records {
			if _, _, ok := parseLine(appendLine(nil, 0, line{Record: r})); !ok {
				t.Errorf("got an unreadable line for %+v", r)
			}
		}
	})
}
