package members

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

func TestFeatureForAllWaitsForTheLastMember(t *testing.T) {
	second := wire.Feature{MinMinor: 2, NeedsAllMembers: true, Name: "x"}
	all := Versions{"a": {Minor: 2}, "b": {Minor: 0}, "d": {Minor: 1}, "e": {Minor: 0}}
	least, who := all.LowestVersion()
	if least.Protocol() != "1.0" || least.HasFeature(second) || !slices.Equal(who, []string{"b", "e"}) {
		t.Errorf("the least version is %s, of %q; want 1.0, of b and e", least.Protocol(), who)
	}
	if got := all.DescribeUnavailableFeatures([]wire.Feature{second}); got["not available because of b, d, e (older version): x"] != "upgrade secgossip on b, d, e" {
		t.Errorf("got %q", got)
	}
}

func TestListOfOlderMembersIsAbbreviated(t *testing.T) {
	all := make(Versions)
	for i := range 4096 {
		all[fmt.Sprintf("web-%04d", i)] = wire.Version{}
	}
	const some = "web-0000, web-0001, web-0002, web-0003, web-0004, web-0005, web-0006, web-0007 and 4088 more"
	if got := all.Info(wire.Version{Minor: 1})["least_protocol_on"]; got != some {
		t.Errorf("got %q, want %q", got, some)
	}
}

func TestGoneMembersDoNotLowerTheLeastVersion(t *testing.T) {
	inLab(t, func(t *testing.T, l lab) {
		held := func(when string, want ...string) {
			t.Helper()
			if _, got := l.Versions().LowestVersion(); !slices.Equal(got, want) {
				t.Errorf("%s: got %q, want %q", when, got, want)
			}
		}
		held("all are alive", "a", "b", "d")
		l.notifyLeave("b")
		held("b failed", "a", "b", "d")
		l.record("b", 2, true)
		held("b has left", "a", "d")
		l.world.revokedNames["d"] = true
		held("d was evicted", "a")
	})
}

// A member that left receives the missed events when it returns, so its version counts. An evicted member
// does not count.
func TestFeatureForAllWaitsForThoseThatLeft(t *testing.T) {
	newest := wire.Feature{MinMinor: wire.Minor, NeedsAllMembers: true, Name: "x"}
	inLab(t, func(t *testing.T, l lab) {
		for _, p := range l.world.Peers() {
			p.Record.Boot = wire.NewBootNonce([8]byte{1}, wire.Version{Minor: wire.Minor})
		}
		if !l.Understand(newest) {
			t.Error("all members understand it, and it is not used")
		}
		l.record("b", 2, true) // the new record has version 1.0
		time.Sleep(2 * featureCacheTime)
		if l.Understand(newest) {
			t.Error("it is used, and a member that left does not understand it")
		}
		l.world.revoke("b", true)
		time.Sleep(2 * featureCacheTime)
		if !l.Understand(newest) {
			t.Error("a member that was evicted holds it back")
		}
	})
}
