package persist

import (
	"math"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// Threat C03: a client that signs the maximum time advances the clocks no further than an honest client
// could.
func TestWitnessedTimeIsCappedAtTheClockTolerance(t *testing.T) {
	now := journalNow
	c := NewClocks(Folder{}, func() time.Time { return now })
	for _, see := range []func(uint64){c.WitnessEvent, c.WitnessQuery, c.WitnessMember} {
		see(math.MaxInt64)
		see(math.MaxUint64)
	}
	most := uint64(now.Add(pki.Tolerance).UnixMilli()) + 1
	if got, want := c.Times(), (Times{most, most, most}); got != want {
		t.Errorf("the clocks give out %v, want %v", got, want)
	}
	storedEvent := uint64(now.Add(2*pki.Tolerance).UnixMilli()) + 1
	now = now.Add(time.Hour)
	if got, want := c.Times(), (Times{storedEvent, most, most}); got != want {
		t.Errorf("an hour later the clocks show %v, want %v", got, want)
	}
}

// Saved member records are loaded before the clocks, and may already have advanced them.
func TestLoadDoesNotTurnClocksBack(t *testing.T) {
	folder := Folder{Path: t.TempDir(), Cluster: journalCluster}
	start := func() *Clocks { return NewClocks(folder, func() time.Time { return journalNow }) }
	before := start()
	if err := before.Load(); err != nil {
		t.Fatal(err)
	}
	before.WitnessEvent(10)
	before.WitnessMember(10)
	if err := before.Save(NewFiles(folder)); err != nil {
		t.Fatal(err)
	}
	after := start()
	after.WitnessMember(20)
	if err := after.Load(); err != nil {
		t.Fatal(err)
	}
	if got, want := after.Times(), (Times{Event: 11, Query: 1, Member: 21}); got != want {
		t.Errorf("the clocks show %v, want %v", got, want)
	}
}
