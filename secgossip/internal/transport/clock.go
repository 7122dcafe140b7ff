package transport

import (
	"time"

	"github.com/secgossip/secgossip/pki"
)

// A reading is what a peer's clock showed at one moment. It is kept beside our own
// steady clock, so that it stays right when the clock of this host is set, and when the
// host was suspended.
type clockReading struct {
	peerTime time.Time
	at       time.Duration // see Transport.steady
}

// uptime is how long this transport has lived, also while this host was suspended.
func (t *Transport) uptime() time.Duration {
	return t.now().Sub(t.startTime) + t.config.SuspendedTime()
}

// readClock notes what the peer's clock showed some time between a question that took so long
// and now: in the middle, as far as we can tell. An answer that is delayed moves that by half of
// the delay: what took longer than a sync may take tells nothing.
func (p *session) readClock(theirs time.Time, took, now time.Duration) {
	if took <= streamTimeout {
		p.clock.Store(&clockReading{peerTime: theirs, at: now - took/2})
	}
}

// clockNow is what the peer's clock shows now, if it goes as ours does.
func (r *clockReading) clockNow(steady time.Duration) time.Time { return r.peerTime.Add(steady - r.at) }

// clockOf is what is known of a node's clock, nil if nothing.
func (t *Transport) clockOf(name pki.Name) *clockReading {
	if p := t.sessions.get(name); p != nil {
		return p.clock.Load()
	}
	return nil
}

// forgetClock gives up a reading by which a knock was made that was not accepted: the
// clock there has been set since. The next knock bears the cluster's time.
func (t *Transport) forgetClock(name pki.Name, clock *clockReading) {
	if p := t.sessions.get(name); p != nil && clock != nil {
		p.clock.CompareAndSwap(clock, nil)
	}
}
