package client

import (
	"slices"
	"testing"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/runs/verdict"
)

func TestOnlySomeFinishedHostsHoldARollout(t *testing.T) {
	r := &rollout{
		hosts:    map[string]RolloutHost{"down-from-start": RolloutHost{}.withState(verdict.Off)},
		isSilent: map[string]bool{"silent": true},
		listed: &secgossipv1.ListValuesResponse{
			AbsentNodes:    []string{"down-from-start", "failed", "early-temporary", "late-temporary"},
			TemporaryNodes: []string{"early-temporary", "late-temporary"},
		},
	}
	for _, node := range []string{"failed", "silent", "evicted", "early-temporary", "late-temporary", "alive"} {
		r.hosts[node] = RolloutHost{}.withState(verdict.Done)
		r.noteStep([]string{node})
	}
	if got, expected := r.listLostHosts(), []string{"failed", "late-temporary", "silent"}; !slices.Equal(got, expected) {
		t.Errorf("got the lost hosts %q, expected %q", got, expected)
	}
}
