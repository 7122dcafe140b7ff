package main

import (
	"testing"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

func TestClusterHasNotConvergedOnAKeyFromBeforeTheTrustList(t *testing.T) {
	for exposed, want := range map[string]bool{"": true, "from before the list": false} {
		info := &secgossipv1.GetInfoResponse{
			Sections: map[string]*secgossipv1.InfoSection{"keys": {Values: map[string]string{"exposed": exposed}}},
		}
		view := healthOf(healthAnswers{info: info}, time.Now())
		if view.Epoch = 4; view.isConverged() != want {
			t.Errorf("exposed %q: got converged=%t, want %t", exposed, !want, want)
		}
	}
}
