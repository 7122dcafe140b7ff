package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestHistoryShowsTheStepsOfARolloutTogether(t *testing.T) {
	var runs []pastRunView
	for _, r := range []struct {
		minute                       time.Duration
		node, id, kind, value, state string
	}{
		{0, "a", "1", "event", "v1", "done"}, {1, "b", "2", "event", "v1", "done"},
		{2, "c", "3", "event", "v1", "failed"},
		{3, "a", "4", "event", "v1", "done"},  // the same host again
		{30, "b", "5", "event", "v1", "done"}, // much later
		{31, "a", "6", "event", "v2", "done"}, {31, "b", "6", "event", "v2", "done"},
		{32, "c", "7", "set", "v2", "done"},
	} {
		begin := time.Unix(0, 0).Add(r.minute * time.Minute)
		runs = append(runs, pastRunView{
			Node: r.node, ID: r.id, Kind: r.kind, Value: r.value, Client: "ci", State: r.state, Begin: begin, End: begin,
		})
	}
	got := convertAll(historyRows(runs)[1:], func(row []string) string { return strings.Join(row[1:], " ") })
	want := []string{
		"v1 ci rolling done a, b", "v1 ci rolling failed c", "v1 ci event done a", "v1 ci event done b",
		"v2 ci event done a, b", "v2 ci set done c",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLamportTimesSeparateRolloutsFromEvents(t *testing.T) {
	var runs []pastRunView
	for i, ltime := range []uint64{10, 20, 10, 30} {
		runs = append(runs, pastRunView{
			Node: fmt.Sprint("n", i), ID: fmt.Sprint(i), Kind: "event", Value: "v1", Begin: time.Unix(int64(i), 0), ltime: ltime,
		})
	}
	if got, want := findRollouts(runs), map[string]string{"0": "0", "2": "0"}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
