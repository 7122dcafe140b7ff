package client

import (
	"testing"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/client/internal/await"
)

// The agent's list can show the return of a host before the stream of changes does.
func TestWaitForAValueNoticesAHostThatHasJustReturned(t *testing.T) {
	value := &secgossipv1.Value{Id: "1"}
	w := &valueWait{value: value, hosts: make(map[string]HostProgress)}
	for _, step := range []struct {
		when      string
		change    await.Change
		absent    []string
		lacksHost bool
	}{
		{"while it is off", await.Change{}, []string{"web-1"}, false},
		{"before the report of its return", await.Change{}, nil, true},
		{"after that report", await.Change{Started: []string{"web-1"}}, nil, false},
	} {
		listed := &secgossipv1.ListValuesResponse{Values: []*secgossipv1.Value{value}, AbsentNodes: step.absent}
		if err := w.applyChange(step.change, listed); err != nil || w.lacksHost() != step.lacksHost {
			t.Errorf("%s: got %t and %v, want %t", step.when, w.lacksHost(), err, step.lacksHost)
		}
	}
}

func TestWaitForAValueNoticesAHostThatWasAbsentOnlyAsTheQueryBegan(t *testing.T) {
	value := &secgossipv1.Value{Id: "1"}
	w := &valueWait{value: value, hosts: make(map[string]HostProgress)}
	for count, want := range []bool{false, false, true} {
		listed := &secgossipv1.ListValuesResponse{Values: []*secgossipv1.Value{value}, LiveCount: uint32(count)}
		if err := w.applyChange(await.Change{Started: []string{"web-1"}}, listed); err != nil || w.lacksHost() != want {
			t.Errorf("with %d live members: got %t and %v, want %t", count, w.lacksHost(), err, want)
		}
	}
}
