package trustlist

import (
	"strings"
	"testing"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/via"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/identity/rootplan"
	"github.com/secgossip/secgossip/internal/problem"
)

// Threat K31: no signature supports the key that the records give to the stolen node a.
func TestListEndsNoKeyOfAnotherHolder(t *testing.T) {
	remote, key := &Remote{Laptop: via.Laptop{Host: new(via.Host)}}, [32]byte{1}
	eviction := rootplan.Line{Action: "evict", Kind: "node", Name: "a", Key: key}
	for other, isRefused := range map[rootplan.Line]bool{
		{Action: rootplan.Ends, Kind: "root", Name: "demo", Key: key, IsVerified: true}:         true,
		{Action: rootplan.Stays, Kind: "keeper", Name: "b", Key: key, IsVerified: true}:         true,
		{Action: rootplan.Stays, Kind: "keeper", Name: "b", Key: [32]byte{2}, IsVerified: true}: false,
		{Action: rootplan.Ends, Kind: "node", Name: "a", Key: key}:                              false,
	} {
		err := remote.checkPlan(&Plan{Recovery: new(homedir.Recovery), Lines: []rootplan.Line{other, eviction}})
		if (err != nil) != isRefused {
			t.Errorf("with %+v: got %v, want a refusal: %t", other, err, isRefused)
		}
	}
}

func TestUnverifiedNameStaysOneArgumentInTheHint(t *testing.T) {
	err := new(Remote).checkPlan(&Plan{Lines: []rootplan.Line{{Action: rootplan.Stays, Name: "x;touch mark"}}})
	if got, want := problem.FixOf(err).String(), "--without 'x;touch mark'"; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want the end %q", got, want)
	}
}
