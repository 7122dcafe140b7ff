package events

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/persist"
)

// logContent holds the events of a log that are still needed at startup.
type logContent struct {
	unacknowledgedEvents []loggedEvent   // not acknowledged, also if expired; in the order of acceptance
	validEntries         []persist.Entry // not expired; an event that was written again is listed twice
}

// logScan collects the logContent from the entries of a log. Its memory does not grow with events that are both
// acknowledged and expired, which are most events of a log.
type logScan struct {
	log *log
	now time.Time

	validEntries         []persist.Entry
	unacknowledgedEvents map[persist.Key]scannedEvent
	addedCount           int      // number of events that were added to unacknowledgedEvents
	spareBuffers         [][]byte // buffers of acknowledged events
}

// scannedEvent is an event with its position in the order of acceptance.
type scannedEvent struct {
	position  int
	expiresAt time.Time
	raw       []byte
}

// addEntry applies the next entry of the log. It does not keep e.raw.
func (s *logScan) addEntry(kind byte, e loggedEvent) {
	if kind == logWithdrawn {
		s.withdraw(e.key)
	}
	if kind == logNoAckNeeded || kind == logNeedsAck {
		delete(s.log.withdrawnEvents, e.key)
		if s.now.Before(e.expiresAt) {
			s.validEntries = append(s.validEntries, persist.Entry{Key: e.key, ExpiresAt: e.expiresAt})
			s.log.addUnexpiredBytesLocked(e)
		}
	}
	earlier, isWaiting := s.unacknowledgedEvents[e.key]
	switch {
	case isWaiting && !e.needsAck:
		s.spareBuffers = append(s.spareBuffers, earlier.raw[:0])
		delete(s.unacknowledgedEvents, e.key)
	case !isWaiting && e.needsAck:
		var buffer []byte
		if last := len(s.spareBuffers) - 1; last >= 0 {
			buffer, s.spareBuffers = s.spareBuffers[last], s.spareBuffers[:last]
		}
		s.unacknowledgedEvents[e.key] = scannedEvent{s.addedCount, e.expiresAt, append(buffer, e.raw...)}
		s.addedCount++
	}
}

// withdraw removes an event that the node has refused after it had written the event. Only earlier releases did that.
func (s *logScan) withdraw(key persist.Key) {
	s.validEntries = slices.DeleteFunc(s.validEntries, func(e persist.Entry) bool {
		if e.Key == key {
			s.log.withdrawnEvents[key] = e.ExpiresAt
		}
		return e.Key == key
	})
}

// content returns the result of the scan.
func (s *logScan) content() logContent {
	c := logContent{validEntries: s.validEntries}
	byPosition := func(a, b persist.Key) int {
		return cmp.Compare(s.unacknowledgedEvents[a].position, s.unacknowledgedEvents[b].position)
	}
	for _, key := range slices.SortedFunc(maps.Keys(s.unacknowledgedEvents), byPosition) {
		e := s.unacknowledgedEvents[key]
		c.unacknowledgedEvents = append(c.unacknowledgedEvents,
			loggedEvent{key: key, expiresAt: e.expiresAt, raw: e.raw, needsAck: true})
	}
	return c
}
