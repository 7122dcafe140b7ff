//go:build linux

package sim

import (
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/test/sim/kernel"
)

// trouble is a set of conditions that excuse a host from some promises.
type trouble uint

const (
	down        trouble = 1 << iota // the agent does not run, or is stopping
	paused                          // the machine is frozen
	isolated                        // no packet reaches or leaves the host
	impaired                        // some packets between hosts are lost
	lostAnswers                     // clients receive nothing from the host
	fullDisk
	slowDisk
	skewedClock   // the clock is wrong within the tolerance of 2 minutes
	clockJump     // the clock has jumped ahead
	wrongClock    // the clock is wrong by more
	weeksPass     // all machines are frozen most of the time
	brokenHandler // each run for the value deploy fails
	reconfigured  // the handlers have changed
	wiped         // a backup or a snapshot has replaced the disk
	forgetful     // the agent has ended while its disk may have been too full for its state

	unreachable = down | paused | isolated
	lostState   = wiped | forgetful
	anyTrouble  = ^trouble(0) &^ reconfigured
)

// writeRetryTime limits how long an agent may take to notice free space. Agents try every 5 s.
const writeRetryTime = 6 * time.Second

// saveTime limits how long an agent may take to store a fact. Agents save every 2 to 10 s.
const saveTime = 20 * time.Second

// period is the time during which a host had a trouble.
type period struct {
	trouble  trouble
	machine  *kernel.Machine       // nil for all machines
	isOnPath func(a, b *host) bool // limits a trouble of the network to some paths; may be nil
	from, to time.Time

	// These fields describe the trouble down.
	isOrderly bool      // the agent has announced its stop, and was not killed
	exitedAt  time.Time // when the agent has exited after a signal
}

// beginPeriod records the start of a trouble of a host, or of all machines if h is nil.
func (w *world) beginPeriod(t trouble, h *host) *period {
	if h == nil {
		return machine{world: w}.beginTrouble(t)
	}
	return h.beginTrouble(t)
}

func (m machine) beginTrouble(t trouble) *period {
	p := &period{trouble: t, machine: m.Machine, from: time.Now()}
	m.world.periods = append(m.world.periods, p)
	return p
}

func (p *period) isOn(m machine) bool { return p.machine == nil || p.machine == m.Machine }

func (p *period) endPeriod() { p.to = time.Now() }

func (p *period) isOpen() bool { return p != nil && p.to.IsZero() }

// noteTrouble records a trouble without a duration.
func (h *host) noteTrouble(t trouble) { h.world.beginPeriod(t, h).endPeriod() }

func (p *period) isTroubleSince(t trouble, since time.Time) bool {
	if p.trouble == fullDisk {
		since = since.Add(-writeRetryTime)
	}
	return p.trouble&t != 0 && (p.isOpen() || !p.to.Before(since))
}

// hadTrouble reports whether any host has had any of the troubles since a time.
func (w *world) hadTrouble(t trouble, since time.Time) bool {
	return slices.ContainsFunc(w.periods, func(p *period) bool { return p.isTroubleSince(t, since) })
}

// hadTrouble reports whether the machine has had any of the troubles since a time.
func (m machine) hadTrouble(t trouble, since time.Time) bool {
	return slices.ContainsFunc(m.world.periods, func(p *period) bool { return p.isOn(m) && p.isTroubleSince(t, since) })
}

// hadPathTrouble reports whether a fault has dropped packets between two hosts since a time.
func (h *host) hadPathTrouble(other *host, since time.Time) bool {
	return slices.ContainsFunc(h.world.periods, func(p *period) bool {
		return p.isTroubleSince(isolated|impaired, since) && (p.isOn(h.machine) || p.isOn(other.machine)) &&
			(p.isOnPath == nil || p.isOnPath(h, other))
	})
}

// hasTrouble reports whether the host has any of the troubles now.
func (h *host) hasTrouble(t trouble) bool { return h.hasAlwaysHad(t, time.Now()) }

// hasAlwaysHad reports whether the host has had one of the troubles without a break since a time.
func (h *host) hasAlwaysHad(t trouble, since time.Time) bool {
	return slices.ContainsFunc(h.world.periods, func(p *period) bool {
		return p.isOn(h.machine) && p.trouble&t != 0 && p.isOpen() && !p.from.After(since)
	})
}

// versions holds the values that the tags or the settings of a host have had. After a command without a result, several
// versions can be in force.
type versions[T any] []*version[T]

type version[T any] struct {
	value   T
	endedAt time.Time // zero while the version may be in force
}

// proposeVersion adds a version that may be in force from now on.
func (vs *versions[T]) proposeVersion(value T) *version[T] {
	*vs = append(*vs, &version[T]{value: value})
	return vs.latest()
}

func (vs versions[T]) latest() *version[T] { return vs[len(vs)-1] }

// confirmVersion ends all versions before v.
func (vs versions[T]) confirmVersion(v *version[T]) {
	for _, earlier := range vs[:slices.Index(vs, v)] {
		if earlier.endedAt.IsZero() {
			earlier.endedAt = time.Now()
		}
	}
}

// valuesSince returns the values that may have been in force since a time.
func (vs versions[T]) valuesSince(t time.Time) (values []T) {
	for _, v := range vs {
		if v.endedAt.IsZero() || !v.endedAt.Before(t) {
			values = append(values, v.value)
		}
	}
	return values
}
