package service

import (
	"maps"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/agent/link"
)

// runnerWithPrograms has one finished and one active run for each program.
type runnerWithPrograms struct {
	Runner
	programs []string
}

func (r runnerWithPrograms) ListRuns(ask *link.RunsRequest) (runs []*secgossipv1.Run, _ error) {
	for _, program := range r.programs {
		run := &secgossipv1.Run{Program: program, EventId: "finished"}
		if ask.IsActive {
			run.EventId = "active"
		}
		runs = append(runs, run)
	}
	return runs, nil
}

func TestRunsForAnotherHostOmitCommandLines(t *testing.T) {
	payload, err := proto.Marshal(&secgossipv1.ListRunsRequest{WithRunning: true})
	if err != nil {
		t.Fatal(err)
	}
	runner := runnerWithPrograms{programs: []string{"TOKEN=hunter2 /srv/deploy", "/srv/deploy"}}
	encoded, err := AnswerRunsQuery(runner, payload)
	if err != nil {
		t.Fatal(err)
	}
	var answer secgossipv1.ListRunsResponse
	if err := proto.Unmarshal(encoded, &answer); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, run := range slices.Concat(answer.GetRuns(), answer.GetRunning()) {
		got = append(got, run.GetProgram())
	}
	if want := []string{"...", "/srv/deploy", "...", "/srv/deploy"}; !slices.Equal(got, want) {
		t.Errorf("got the programs %q, want %q", got, want)
	}
}

// Threat L15: an auditor may call GetInfo.
func TestInfoOmitsCommandLines(t *testing.T) {
	section := describeHandlers([]*secgossipv1.Handler{
		{Filters: []string{"user:a"}, Program: "TOKEN=hunter2 /srv/deploy"},
		{Filters: []string{"user:b"}, Program: "/srv/deploy"},
	})
	got := slices.Sorted(maps.Keys(section))
	if expected := []string{"0 user:a=...", "0 user:b=/srv/deploy"}; !slices.Equal(got, expected) {
		t.Errorf("got the handlers %q, expected %q", got, expected)
	}
}
