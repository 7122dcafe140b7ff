package eventcmd

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
)

func TestHistoryShowsTheStepsOfARolloutTogether(t *testing.T) {
	var runs []cluster.PastRun
	for _, r := range []struct {
		minute                       time.Duration
		node, id, kind, value, state string
	}{
		{0, "a", "1", "event", "v1", "done"}, {1, "b", "2", "event", "v1", "done"},
		{2, "c", "3", "event", "v1", "failed"},
		{3, "a", "4", "event", "v1", "done"},
		{30, "b", "5", "event", "v1", "done"},
		{31, "a", "6", "event", "v2", "done"}, {31, "b", "6", "event", "v2", "done"},
		{32, "c", "7", "set", "v2", "done"},
	} {
		begin := time.Unix(0, 0).Add(r.minute * time.Minute)
		runs = append(runs, cluster.PastRun{
			LTime: uint64(max(r.minute, 2)), // the first three events share their Lamport time
			Node:  r.node, ID: r.id, Kind: r.kind, Value: r.value, Client: "ci", State: r.state, Begin: begin, End: begin,
		})
	}
	got := lists.Convert(historyRows(runs)[1:], func(row []string) string { return strings.Join(row[1:], " ") })
	want := []string{
		"v1 ci rolling done a, b", "v1 ci rolling failed c", "v1 ci event done a", "v1 ci event done b",
		"v2 ci event done a, b", "v2 ci set done c",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
