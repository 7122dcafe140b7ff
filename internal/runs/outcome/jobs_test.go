package outcome

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestInvalidJobSelectorsAreRefused(t *testing.T) {
	id := strings.Repeat("ab", 16)
	for payload, expected := range map[string]string{
		"":                            "name",
		"*":                           "name",
		"dump ":                       "the event ID is missing",
		"dump 12":                     "expected an event ID",
		"dump " + strings.ToUpper(id): "expected an event ID",
		"dump " + id + " other":       "expected an event ID",
	} {
		if _, err := ParseJobSelector([]byte(payload)); err == nil || !strings.Contains(err.Error(), expected) {
			t.Errorf("%q: got %v, expected an error with %q", payload, err, expected)
		}
	}
}

func TestJobSelectorsAndListsSurviveEncoding(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		id := fmt.Sprintf("%016x%016x", random.Uint64(), random.Uint64())
		selector := JobSelector{Name: fmt.Sprint("job-", random.Uint32()), EventID: id[:32*random.IntN(2)]}
		if got, err := ParseJobSelector(selector.Encode()); err != nil || got != selector {
			t.Fatalf("got %+v and %v, expected %+v", got, err, selector)
		}
		list := JobList{HasJob: random.IntN(2) == 0, OmittedCount: random.IntN(3)}
		for range random.IntN(4) {
			list.Runs = append(list.Runs, JobRun{
				Job: selector.Name, ID: id, Argument: []byte{byte(random.Uint32())}, State: "done", Begin: random.Int64(),
			})
		}
		if got, err := ParseJobList(list.Encode()); err != nil || !reflect.DeepEqual(got, list) {
			t.Fatalf("got %+v and %v, expected %+v", got, err, list)
		}
	}
}

func TestLongJobListCountsItsOmittedRuns(t *testing.T) {
	for _, size := range []int{1, 4000} {
		list := JobList{Runs: slices.Repeat([]JobRun{{Job: strings.Repeat("a", size)}}, 1500), OmittedCount: 7}
		answer := list.Encode()
		got, err := ParseJobList(answer)
		if err != nil || len(answer) > 1<<20 || len(got.Runs) < 100 || len(got.Runs)+got.OmittedCount != 1507 {
			t.Errorf("got %d bytes, %d runs, %d omitted runs and %v, expected 1507 runs in all within 1 MiB",
				len(answer), len(got.Runs), got.OmittedCount, err)
		}
	}
}

func FuzzJobs(f *testing.F) {
	f.Add([]byte("dump " + strings.Repeat("ab", 16)))
	f.Add([]byte(`{"has_job":true,"runs":[{"job":"dump","state":"done"}],"omitted":2}`))
	f.Fuzz(func(t *testing.T, input []byte) {
		if selector, err := ParseJobSelector(input); err == nil && !bytes.Equal(selector.Encode(), input) {
			t.Errorf("got the encoding %q, expected %q", selector.Encode(), input)
		}
		if list, err := ParseJobList(input); err == nil && (len(list.Runs) > MaxJobRuns || list.OmittedCount < 0) {
			t.Errorf("got %d runs and %d omitted runs, expected an error", len(list.Runs), list.OmittedCount)
		}
	})
}
