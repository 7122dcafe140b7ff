package runlog

import (
	"bytes"
	"math/rand/v2"
	"os"
	"reflect"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// Each later release must read testdata/format1. It has every field and every state.
func TestStoredFormatStaysTheSame(t *testing.T) {
	want := []line{{Header: &header{
		Format: 1, Cluster: "01000000000000000000000000000000", Since: time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC),
		IsAfterLoss: true, PrunedLTime: 2, Earlier: &earlier{Expiries: map[string]int64{"0f": 5}},
	}}, {Record: Record{
		ID: "0a", Name: "dump", Client: "alice", ClientKey: []byte{1, 2}, LTime: 3, Expires: 4, IsLate: true,
		Targets: &outcome.Targets{Nodes: []string{"db-1"}, Tags: []outcome.TagFilter{{Tag: "role", Expr: "db"}}},
		Jobs: []Job{
			{Key: "actions/dump", State: outcome.Failed, Argument: "shop", Begin: 5, End: 6, Reason: "exit code 2"},
			{Key: Candidate{Program: "/bin/true", Rank: 1}.Key(), State: outcome.Begun, CanRepeat: true},
			{State: outcome.Done, HasWarning: true},
			{State: outcome.Dropped, Refusal: outcome.RefusedSigner},
			{State: outcome.Dropped, Refusal: outcome.RefusedPayload},
			{State: outcome.Dropped, Refusal: outcome.RefusedHosts},
		},
	}}, {Record: Record{ID: "0b/alice/query", IsQuery: true}}, {Record: Record{ID: "0c", HasUnnamedJobs: true}}}
	for _, state := range []outcome.State{outcome.Queued, outcome.Requeued, outcome.Stopped, outcome.Interrupted,
		outcome.Unknown, outcome.Removed, outcome.Expired, outcome.Stalled} {
		want[3].Jobs = append(want[3].Jobs, Job{State: state})
	}
	checkStoredLines(t, "testdata/format1", want)
}

// Each later release must also read testdata/format1-undone. It has the fields for stops and undone events.
func TestStoredStopsAndUndoneEventsStayTheSame(t *testing.T) {
	selector := outcome.JobSelector{Name: "dump", EventID: "0a"}
	checkStoredLines(t, "testdata/format1-undone", []line{
		{Header: &header{Format: 1, Since: time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC), AliveAt: 1, BootID: "b"}},
		{Stop: &Stop{JobSelector: selector, LTime: 2, Client: "alice", ClientKey: [32]byte{3}, IsAdmin: true}},
		{Record: Record{ID: "0a", Input: &outcome.Input{Payload: []byte("v1"), HasNewline: true}, Jobs: []Job{
			{State: outcome.Failed, IsRelease: true, IsSettled: true, IsDismissed: true, IsInHistory: true},
			{State: outcome.Dropped, Refusal: outcome.RefusedQueue},
		}}},
		{Record: Record{ID: "0b", Input: &outcome.Input{Digest: "0c"}}},
	})
}

func checkStoredLines(t *testing.T, path string, want []line) {
	t.Helper()
	var written []byte
	for _, next := range want {
		written = appendLine(written, int64(len(written)), next)
	}
	stored, err := os.ReadFile(path)
	check(t, err)
	if !bytes.Equal(written, stored) {
		t.Errorf("got\n%s\nwant\n%s", written, stored)
	}
	var got []line
	scanLines(stored, func(next line, _ bool) { got = append(got, next) })
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestRunTakesThreeLinesAndQueryTakesOne(t *testing.T) {
	folder, event := t.TempDir(), newEvent(1)
	l := startLog(t, folder)
	runJob(t, l, event, "app", outcome.Done)
	runJob(t, l, newQuery(2), "disk", outcome.Done)
	check(t, l.Close())
	l = openLog(t, folder) // neither a restart nor a second delivery adds a line
	check(t, l.Sync())
	deliverTo(l, event, "app")
	check(t, l.Close())
	if got, want := bytes.Count(readLines(t, folder), []byte("\n")), 1+3+1; got != want {
		t.Errorf("got %d lines with the header, want %d", got, want)
	}
}

func TestLinesKeepTheirRecords(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	text := func() string {
		letters := []rune("a \n\x00\"\\é\u2028")
		return string([]rune{letters[random.IntN(len(letters))], letters[random.IntN(len(letters))]})
	}
	var content []byte
	var want, got []Record
	for range 500 {
		job := Job{Key: text(), State: outcome.State(text()), Argument: text(), Reason: text(), Begin: random.Int64()}
		r := Record{ID: text(), Name: text(), LTime: random.Uint64(), Jobs: []Job{job}}
		want = append(want, r)
		content = appendLine(content, int64(len(content)), line{Record: r})
	}
	result := scanLines(content, func(l line, _ bool) { got = append(got, l.Record) })
	if result.isDamaged || result.validSize != int64(len(content)) || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v and %d records, want the same %d records", result, len(got), len(want))
	}
}

func FuzzLines(f *testing.F) {
	stored, err := os.ReadFile("testdata/format1")
	check(f, err)
	f.Add(stored)
	f.Add(append(stored[:len(stored)/2:len(stored)/2], make([]byte, sectorSize)...))
	f.Fuzz(func(t *testing.T, content []byte) {
		got := scanLines(content, func(line, bool) {})
		if got.validSize > got.usedSize || got.usedSize > int64(len(content)) {
			t.Fatalf("got %+v, want sizes within %d bytes", got, len(content))
		}
		again := scanLines(content[:got.validSize], func(line, bool) {})
		if again.isDamaged || again.validSize != got.validSize {
			t.Errorf("got %+v for the valid part, want %d valid bytes", again, got.validSize)
		}
	})
}
