package members

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
)

// memberlist does not always forward the message that refutes a suspicion. So a suspicion must end after its
// timeout.
func TestNoSuspicionOutlastsItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newStates(24 * time.Second)
		m.storeStatus("d", StatusAlive)
		m.recordClaims([]guard.Message{{Kind: guard.Alive, Node: "d", Incarnation: 1}, {Kind: guard.Suspect, Node: "d", Incarnation: 1}})
		time.Sleep(23 * time.Second)
		m.recordClaims([]guard.Message{{Kind: guard.Suspect, Node: "d", Incarnation: 1}}) // repeated with every probe
		if !m.isSuspect("d") {
			t.Error("d is not suspect")
		}
		time.Sleep(time.Second)
		if m.isSuspect("d") {
			t.Error("d is suspect for ever")
		}
	})
}

// After a network split most members are suspects. The time to list one suspect must not grow with their
// number, because packets wait for the same lock.
func TestListingASuspectTakesTheSameTimeInALargeCluster(t *testing.T) {
	listing := func(members int) time.Duration {
		s := newStates(time.Hour)
		names, claims := make([]string, members), make([]guard.Message, members)
		for i := range names {
			names[i] = fmt.Sprintf("node-%d", i)
			s.storeStatus(names[i], StatusAlive)
			claims[i] = guard.Message{Kind: guard.Suspect, Node: names[i], Incarnation: 1}
		}
		s.recordClaims(claims)
		best := time.Hour
		for range 3 {
			begun := time.Now()
			for _, name := range names {
				if !s.isSuspect(name) {
					t.Fatalf("%s is not suspect", name)
				}
			}
			best = min(best, time.Since(begun))
		}
		return best
	}
	few, many := listing(250), listing(4000)
	if many > 16*8*few && many > 20*time.Millisecond {
		t.Errorf("a listing takes %v with 250 suspects and %v with 4,000, want about 16 times as long", few, many)
	}
}
