package events

import (
	"math"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// This file restores the sequence numbers that an earlier run has saved.

// restoreEvent records the sequence number of a logged event of an earlier run.
// Repair requests the events that are missing before it, but delivery does not wait for them. They count as
// missed only if restoreSummary was called before.
func (s *store) restoreEvent(m wire.OriginSequence, expires, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.restoreOriginLocked(m.Origin, m.Sequence, expires)
	if !s.hasSavedSummary {
		o.missedFrom = max(o.missedFrom, m.Sequence)
	}
	s.addSequenceLocked(o, m.Sequence)
	s.hasPendingWork = s.hasPendingWork || o.hasGap()
	if now.Before(expires) {
		s.lastUncached[m.Origin] = max(s.lastUncached[m.Origin], m.Sequence)
	}
}

// restoreSummary loads the summary that an earlier run saved at the given time.
func (s *store) restoreSummary(t wire.Summary, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hasSavedSummary = true
	for _, e := range t.Entries {
		o := s.restoreOriginLocked(e.Origin, e.NextSequence, at)
		o.missedFrom = e.NextSequence
		if e.NextSequence > o.nextSequence {
			o.nextSequence = e.NextSequence
			o.laterSequences.forgetBelow(e.NextSequence)
		}
		for ahead := uint32(1); ahead < 64 && ahead <= math.MaxUint32-e.NextSequence; ahead++ {
			if e.Bitmap>>ahead&1 == 1 {
				s.addSequenceLocked(o, e.NextSequence+ahead)
			}
		}
		s.advanceLocked(o)
	}
}

// restoreOriginLocked returns the state of an origin that is known from an earlier run. It marks the origin
// as active at the given time, and stops waiting for events below sequence.
func (s *store) restoreOriginLocked(origin wire.Origin, sequence uint32, lastSeen time.Time) *originEvents {
	o := s.originLocked(origin, originBaseline{}, lastSeen)
	o.lastActive = laterOf(o.lastActive, lastSeen)
	o.stopWaitingLocked(sequence)
	return o
}
