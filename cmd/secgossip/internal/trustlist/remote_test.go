package trustlist

import (
	"errors"
	"testing"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/via"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/identity/rootplan"
	"github.com/secgossip/secgossip/pki"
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

func TestHostMustSendItsOwnCredential(t *testing.T) {
	remote := &Remote{Laptop: via.Laptop{Host: &via.Host{Membership: homedir.Membership{Node: "a"}}}}
	for node, want := range map[pki.Name]error{"a": nil, "b": homedir.ErrTheft} {
		if err := remote.checkPlan(&Plan{Recovery: &homedir.Recovery{Node: node}}); !errors.Is(err, want) {
			t.Errorf("a sends the credential of %s: got %v, want %v", node, err, want)
		}
	}
}
