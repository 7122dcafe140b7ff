package runlog

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

const (
	// stopLife is how long a stop is stored. An event from before it cannot arrive later than that.
	stopLife = time.Hour + 2*clockTolerance

	// maxClientStops limits the stored stops of one client. A repeated stop replaces its predecessor.
	maxClientStops = 256
)

// Stop ends the selected jobs for all events with a lower Lamport time, also for those that arrive later.
type Stop struct {
	outcome.JobSelector

	LTime     uint64
	Client    string
	ClientKey [32]byte
	IsAdmin   bool `json:",omitzero"` // the client may also stop the events of other clients
}

// isOver reports whether no event from before s can arrive any more. A stop from the future stems from a wrong clock,
// and would cover new events.
func (s Stop) isOver() bool {
	age := time.Since(time.UnixMilli(int64(s.LTime)))
	return age > stopLife || age < -2*clockTolerance
}

// includes reports whether s covers each event that another stop of its client covers.
func (s Stop) includes(other Stop) bool {
	return s.Name == other.Name && (s.EventID == "" || s.EventID == other.EventID) &&
		(s.IsAdmin || !other.IsAdmin) && s.LTime >= other.LTime
}

// AddStop stores a stop. The next Sync makes it durable.
func (l *Log) AddStop(stop Stop) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.loadLocked(); err != nil {
		return err
	}
	own := slices.DeleteFunc(slices.Clone(l.stops[stop.ClientKey]), Stop.isOver)
	if slices.ContainsFunc(own, func(stored Stop) bool { return stored.includes(stop) }) {
		return nil
	}
	own = slices.DeleteFunc(own, stop.includes)
	if len(own) >= maxClientStops {
		return fmt.Errorf("this client has sent %d different stops within an hour", maxClientStops)
	}
	l.stops[stop.ClientKey] = append(own, stop)
	l.file.unwrittenStops = append(slices.DeleteFunc(l.file.unwrittenStops, func(other Stop) bool {
		return other.ClientKey == stop.ClientKey && stop.includes(other)
	}), stop)
	l.file.writeChanges(l)
	return nil
}

// adoptStopLocked keeps a stop of the file, even if it seems to be over. The clock may be wrong after a boot.
func (l *Log) adoptStopLocked(stop Stop) {
	l.stops[stop.ClientKey] = append(slices.DeleteFunc(l.stops[stop.ClientKey], stop.includes), stop)
}

// ListStops returns the stops that came after a Lamport time, earliest first.
func (l *Log) ListStops(ltime uint64) []Stop {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.listStopsLocked(ltime)
}

func (l *Log) listStopsLocked(ltime uint64) (all []Stop) {
	for _, own := range l.stops {
		for _, stop := range own {
			if stop.LTime > ltime && !stop.isOver() {
				all = append(all, stop)
			}
		}
	}
	slices.SortFunc(all, func(a, b Stop) int { return cmp.Compare(a.LTime, b.LTime) })
	return all
}

func (l *Log) pruneStopsLocked() {
	maps.DeleteFunc(l.stops, func(_ [32]byte, own []Stop) bool {
		return !slices.ContainsFunc(own, func(stop Stop) bool { return !stop.isOver() })
	})
}

// SyncChanges is like Sync, but also fails if the file has the format of an earlier release, which holds only starts.
func (l *Log) SyncChanges() error {
	if err := l.Sync(); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file.isEarlier {
		return errors.New("cannot convert the records of an earlier release")
	}
	return nil
}
