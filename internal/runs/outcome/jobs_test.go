package outcome

import (
	"bytes"
	"fmt"
	"math/rand/v2"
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

func TestJobSelectorsSurviveEncoding(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		id := fmt.Sprintf("%016x%016x", random.Uint64(), random.Uint64())
		selector := JobSelector{Name: fmt.Sprint("job-", random.Uint32()), EventID: id[:32*random.IntN(2)]}
		if got, err := ParseJobSelector(selector.Encode()); err != nil || got != selector {
			t.Fatalf("got %+v and %v, expected %+v", got, err, selector)
		}
	}
}

func FuzzJobs(f *testing.F) {
	f.Add([]byte("dump " + strings.Repeat("ab", 16)))
	f.Fuzz(func(t *testing.T, input []byte) {
		if selector, err := ParseJobSelector(input); err == nil && !bytes.Equal(selector.Encode(), input) {
			t.Errorf("got the encoding %q, expected %q", selector.Encode(), input)
		}
	})
}
