package persist

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/pki"
)

// Clocks are the Lamport clocks of a node. They say what came after what, whatever the
// clocks of hosts show. There are three, as in Serf. Each is above all times that the node
// has seen: of events and queries, which clients sign with their own clock in milliseconds
// or, if an agent has seen more, with what that has seen; and of members, whose records
// count so too. So an event that is fired here after something was accepted has a later
// time, also after restarts and though another client's clock was ahead.
type Clocks struct {
	folder Folder
	now    func() time.Time

	mu           sync.Mutex
	times        Times
	saved        Times
	isLoaded     bool          // what was kept is known: it may be replaced
	saveRequests chan struct{} // there is something to be saved
}

// Times is what the clocks show, and the content of their file.
type Times struct {
	Event  uint64 `cbor:"1,keyasint"`
	Query  uint64 `cbor:"2,keyasint"`
	Member uint64 `cbor:"3,keyasint"`
}

const (
	// ClocksFile is the name of their file.
	ClocksFile = "clocks"

	// MaxClocksFile bounds its content.
	MaxClocksFile = 64

	// saveEvery is how old what is on disk may be: a node that is killed is so much behind.
	saveEvery = time.Second
)

// NewClocks returns clocks that begin at 1. now is the time of the cluster.
func NewClocks(folder Folder, now func() time.Time) *Clocks {
	return &Clocks{folder: folder, now: now, times: Times{1, 1, 1}, saveRequests: make(chan struct{}, 1)}
}

// maxAcceptedTime is the latest time that is believed: clocks may be pki.Tolerance apart. A later
// one that somebody signs moves nobody's clock further than that.
func (c *Clocks) maxAcceptedTime() uint64 { return uint64(c.now().Add(pki.Tolerance).UnixMilli()) }

// WitnessEvent moves the clock of events above a time that was seen and verified.
func (c *Clocks) WitnessEvent(time uint64) { c.witness(&c.times.Event, time) }

// WitnessQuery does the same for queries.
func (c *Clocks) WitnessQuery(time uint64) { c.witness(&c.times.Query, time) }

// WitnessMember does the same for records of members.
func (c *Clocks) WitnessMember(time uint64) { c.witness(&c.times.Member, time) }

func (c *Clocks) witness(clock *uint64, seen uint64) {
	seen = min(seen, c.maxAcceptedTime())
	c.mu.Lock()
	defer c.mu.Unlock()
	if seen >= *clock {
		*clock = seen + 1
		c.SaveSoon()
	}
}

// Times returns what the clocks show. They may be ahead of what can be seen now, when this
// host's clock was set back or is not set yet: then they show the latest of that, and go
// on from where they were when the clock is right.
func (c *Clocks) Times() Times {
	most := c.maxAcceptedTime() + 1
	c.mu.Lock()
	defer c.mu.Unlock()
	return Times{min(c.times.Event, most), min(c.times.Query, most), min(c.times.Member, most)}
}

// check refuses what no clock of ours can show, whatever the time is.
func (t Times) check() error {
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

// Load takes up the clocks of the start before.
func (c *Clocks) Load() error {
	err := c.folder.Load(ClocksFile, MaxClocksFile, func(body []byte) error {
		var kept Times
		err := cose.Unmarshal(body, &kept)
		if err == nil {
			err = kept.check()
		}
		if err != nil {
			return err
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		// Some were seen by now: what is kept of members.
		c.times = Times{max(c.times.Event, kept.Event), max(c.times.Query, kept.Query), max(c.times.Member, kept.Member)}
		c.saved = kept
		return nil
	})
	c.isLoaded = err == nil // another cluster's stay as they are
	return err
}

// Run saves the clocks until ctx ends, away from everybody who must not wait for the disk.
// unwritten is told how each time went.
func (c *Clocks) Run(ctx context.Context, unwritten *Unwritten) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.saveRequests:
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(saveEvery):
		}
		unwritten.Note(ClocksFile, c.Save())
	}
}

// SaveSoon has Run save the clocks.
func (c *Clocks) SaveSoon() {
	select {
	case c.saveRequests <- struct{}{}:
	default: // it will
	}
}

// Save writes the clocks if they have moved. Run must not be running beside it.
func (c *Clocks) Save() error {
	c.mu.Lock()
	now := c.times
	c.mu.Unlock()
	if !c.isLoaded || now == c.saved {
		return nil
	}
	body, err := cose.Marshal(now)
	if err == nil {
		err = c.folder.Write(ClocksFile, body)
	}
	if err == nil {
		c.saved = now
	}
	return err
}
