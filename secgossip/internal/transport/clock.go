package transport

import (
	"time"

	"github.com/secgossip/secgossip/pki"
)

// clockReading is the time that a peer's clock showed at one moment. The moment is measured by
// Transport.uptime, so the reading stays valid if the local clock is set or the host is suspended.
type clockReading struct {
	peerTime time.Time
	readAt   time.Duration // Transport.uptime at the moment of the reading
}

// uptime returns the monotonic time since the transport was created, plus the time that the host was suspended.
func (t *Transport) uptime() time.Duration {
	return time.Since(t.startTime) + t.suspendedTime()
}

// storeClockReading stores the time that the peer has reported in a round trip of duration took. It assumes that the
// peer read its clock in the middle of the round trip. A delayed answer shifts the result by half of the
// delay, so round trips longer than streamTimeout are ignored.
func (s *session) storeClockReading(peerTime time.Time, took, now time.Duration) {
	if took <= streamTimeout {
		s.clock.Store(&clockReading{peerTime: peerTime, readAt: now - took/2})
	}
}

// clockNow estimates the time on the peer's clock at the given uptime.
func (r *clockReading) clockNow(steady time.Duration) time.Time {
	return r.peerTime.Add(steady - r.readAt)
}

// clockOf returns the latest reading of a node's clock, or nil.
func (t *Transport) clockOf(name pki.Name) *clockReading {
	if p := t.sessions.get(name); p != nil {
		return p.clock.Load()
	}
	return nil
}
