package trustlist

import (
	"testing"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/via"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/identity/rootplan"
	"github.com/secgossip/secgossip/secgossip"
)

// Threat K31: the records give the host c the role of a keeper, and its latest answer has the name x.
func TestOnlyAKeeperOnTheListCanConfirmIt(t *testing.T) {
	remote := &Remote{Laptop: via.Laptop{Host: &via.Host{Membership: homedir.Membership{Node: "x"}}}}
	for _, c := range []struct {
		issuer    rootplan.Line
		hasKeeper bool
		want      string
	}{
		{rootplan.Line{Action: rootplan.Stays, Kind: "issuer", Name: "c"}, true, "c"},
		{rootplan.Line{Action: rootplan.Stays, Kind: "issuer", Name: "b"}, true, ""},
		{rootplan.Line{Action: rootplan.Ends, Kind: "issuer", Name: "c"}, true, ""},
		{rootplan.Line{Action: rootplan.Stays, Kind: "keeper", Name: "c"}, true, ""},
		{rootplan.Line{}, false, "c"}, // the plan promotes c
	} {
		recovery := &secgossip.Recovery{HasKeeper: c.hasKeeper}
		recovery.Stay = []homedir.RecoveryIdentity{{Name: "c", IsKeeper: true}}
		plan := &Plan{Recovery: &homedir.Recovery{Recovery: recovery, Node: "c"}, Lines: []rootplan.Line{c.issuer}}
		got := ""
		for _, keeper := range remote.findKeepers(plan, nil) {
			got += keeper.Node
		}
		if got != c.want {
			t.Errorf("got the keepers %q, want %+v", got, c)
		}
	}
}
