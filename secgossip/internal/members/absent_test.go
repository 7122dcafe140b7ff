package members

import (
	"fmt"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
)

// The number of absent members exceeds the CBOR decoder's limit for the size of a map.
func TestTimesOfManyAbsentMembersAreKnownAfterARestart(t *testing.T) {
	folder := t.TempDir()
	const count = 300
	restart := func(t *testing.T, l lab) {
		l.config.Files = persist.NewFiles(persist.Folder{Path: folder, Logger: l.config.Logger})
		for i := range count {
			name := fmt.Sprintf("down-%d", i)
			l.record(pki.Name(name), 1, false)
			l.states.expectMember(name)
		}
		if err := l.LoadAbsent(); err != nil {
			t.Fatal(err)
		}
	}
	inLab(t, func(t *testing.T, l lab) {
		restart(t, l)
		time.Sleep(8 * time.Minute)
		l.saveAbsent(time.Second)
	})
	inLab(t, func(t *testing.T, l lab) {
		restart(t, l)
		for i := range count {
			if got := l.states.absenceDuration(fmt.Sprintf("down-%d", i)); got != 8*time.Minute {
				t.Fatalf("member %d was missed for %v, want 8m", i, got)
			}
		}
	})
}
