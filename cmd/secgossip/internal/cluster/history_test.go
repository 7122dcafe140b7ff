package cluster

import (
	"fmt"
	"maps"
	"testing"
	"time"
)

func TestLamportTimesSeparateRolloutsFromEvents(t *testing.T) {
	var runs []PastRun
	for i, ltime := range []uint64{10, 20, 10, 30} {
		runs = append(runs, PastRun{
			Node: fmt.Sprint("n", i), ID: fmt.Sprint(i), Kind: "event", Value: "v1", Begin: time.Unix(int64(i), 0), ltime: ltime,
		})
	}
	if got, want := FindRollouts(runs), map[string]string{"0": "0", "2": "0"}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
