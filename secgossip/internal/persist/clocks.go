package persist

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/pki"
)

// Clocks holds the three Lamport clocks of a node, as in Serf: for events, queries and member records. Each
// clock is higher than all times that the node has witnessed.
//
// A client signs an event or query with its wall clock in milliseconds, or with the agent's Lamport time if
// that is higher. Member records are numbered in the same way. An event that is fired here therefore sorts
// after all events that were accepted here. This also holds after a restart, and if another client's clock
// was ahead.
type Clocks struct {
	folder Folder
	now    func() time.Time

	mu       sync.Mutex
	times    Times
	isLoaded bool // Load has succeeded, so Save may overwrite the file
}

// Times holds the values of the three clocks. It is also the content of ClocksFile.
type Times struct {
	Event  uint64 `cbor:"1,keyasint"`
	Query  uint64 `cbor:"2,keyasint"`
	Member uint64 `cbor:"3,keyasint"`
}

const (
	// ClocksFile is the state file that holds the Lamport clocks.
	ClocksFile = "clocks"

	// MaxClocksFile is the maximum size of the content of ClocksFile, in bytes.
	MaxClocksFile = 64
)

// NewClocks returns clocks that start at 1. now returns the time of the host's clock.
func NewClocks(folder Folder, now func() time.Time) *Clocks {
	return &Clocks{folder: folder, now: now, times: Times{1, 1, 1}}
}

// maxAcceptedTime returns the time of the host's clock plus pki.Tolerance, in milliseconds. Later times are capped
// at this value, so that a client cannot push the clocks far into the future.
func (c *Clocks) maxAcceptedTime() uint64 { return uint64(c.now().Add(pki.Tolerance).UnixMilli()) }

// WitnessEvent advances the event clock past the time of a verified event. Such a time can exceed maxAcceptedTime by
// pki.Tolerance. The clock stores all of it, because hosts would otherwise skip the next events of that name as late.
func (c *Clocks) WitnessEvent(time uint64) { c.witness(&c.times.Event, time, pki.Tolerance) }

// WitnessQuery advances the query clock past the time of a verified query.
func (c *Clocks) WitnessQuery(time uint64) { c.witness(&c.times.Query, time, 0) }

// WitnessMember advances the member clock past the time of a verified member record.
func (c *Clocks) WitnessMember(time uint64) { c.witness(&c.times.Member, time, 0) }

func (c *Clocks) witness(clock *uint64, seen uint64, margin time.Duration) {
	seen = min(seen, c.maxAcceptedTime()+uint64(margin.Milliseconds()))
	c.mu.Lock()
	defer c.mu.Unlock()
	*clock = max(*clock, seen+1)
}

// Times returns the values of the clocks, capped just above maxAcceptedTime. The cap applies if the host's
// clock was set back or is not set yet. The stored values are unchanged, so they apply again when the host's
// clock is correct.
func (c *Clocks) Times() Times {
	limit := c.maxAcceptedTime() + 1
	c.mu.Lock()
	defer c.mu.Unlock()
	return Times{min(c.times.Event, limit), min(c.times.Query, limit), min(c.times.Member, limit)}
}

// checkRange returns an error if a value is outside the range of a Lamport clock.
func (t Times) checkRange() error {
	var problems []error
	for _, clock := range []struct {
		name string
		time uint64
	}{{"event time", t.Event}, {"query time", t.Query}, {"member time", t.Member}} {
		if clock.time < 1 || clock.time > math.MaxInt64 {
			problems = append(problems, fmt.Errorf("%s %d: 1 to %d", clock.name, clock.time, uint64(math.MaxInt64)))
		}
	}
	return errors.Join(problems...)
}

// Load restores the clocks of the previous run.
func (c *Clocks) Load() error {
	err := c.folder.Load(ClocksFile, MaxClocksFile, func(body []byte) error {
		var kept Times
		err := cose.Unmarshal(body, &kept)
		if err == nil {
			err = kept.checkRange()
		}
		if err != nil {
			return err
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		// Saved member records may already have advanced the clocks.
		c.times = Times{
			max(c.times.Event, kept.Event), max(c.times.Query, kept.Query), max(c.times.Member, kept.Member),
		}
		return nil
	})
	c.isLoaded = err == nil // never overwrite the file of another cluster
	return err
}

// Save writes the clocks to files if they have changed.
func (c *Clocks) Save(files *Files) error {
	if !c.isLoaded {
		return nil
	}
	c.mu.Lock()
	body, err := cose.Marshal(c.times)
	c.mu.Unlock()
	return files.Save(ClocksFile, body, err)
}
