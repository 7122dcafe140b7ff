package runlog

import (
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

func deployAt(issued time.Time, canCoalesce bool) *Delivery {
	return &Delivery{
		Name: "deploy", LTime: uint64(issued.UnixMilli()), Order: &Order{IssuedAt: issued, CanCoalesce: canCoalesce},
	}
}

// isLate adds the arrival of an event to an index, and reports whether the event is late.
func isLate(index latestIndex, d *Delivery, now time.Time) bool {
	return index.addArrival(d.Record, *d.Order, now)
}

func TestOnlyAnEventFromBeforeTheLatestOfItsNameIsLate(t *testing.T) {
	now := time.Now()
	otherName, reservedTime := deployAt(now.Add(-time.Minute), true), deployAt(now.Add(time.Second), true)
	otherName.Name, reservedTime.LTime = "restart", 1
	followsFastClock := deployAt(now.Add(time.Second), true)
	followsFastClock.LTime = uint64(now.Add(time.Minute).UnixMilli()) + 1
	for name, test := range map[string]struct {
		latest time.Time
		next   *Delivery
		delay  time.Duration
		isLate bool
	}{
		"earlier":                     {now, deployAt(now.Add(-time.Minute), false), 0, true},
		"later":                       {now, deployAt(now.Add(time.Second), false), time.Second, false},
		"another name":                {now, otherName, 0, false},
		"simultaneous":                {now, deployAt(now.Add(-time.Millisecond), false), 0, false},
		"simultaneous and coalescing": {now, deployAt(now.Add(-time.Millisecond), true), 0, true},
		"simultaneous but delayed":    {now, deployAt(now.Add(-time.Millisecond), false), time.Minute, true},
		"only its Lamport time":       {now, reservedTime, time.Second, false},
		"with a clock that is ahead":  {now.Add(time.Minute), deployAt(now.Add(time.Second), false), 0, false},
		"after a clock that is ahead": {now.Add(time.Minute), followsFastClock, 0, false},
		"its agent lacks the latest":  {now.Add(time.Minute), deployAt(now.Add(time.Second), true), 0, true},
		"on a host with a slow clock": {now.Add(time.Minute), deployAt(now.Add(time.Minute/2), true), 0, true},
		"after all clocks were ahead": {now, deployAt(now.Add(-time.Hour), true), -time.Hour, false},
	} {
		order := newLatestIndex()
		isLate(order, deployAt(test.latest, false), now)
		if got := isLate(order, test.next, now.Add(test.delay)); got != test.isLate {
			t.Errorf("%s: late is %t, want %t", name, got, test.isLate)
		}
	}
}

func TestClientWithASlowClockHidesNoLateEvent(t *testing.T) {
	now := time.Now()
	first, slow := deployAt(now, false), deployAt(now.Add(-time.Minute), false)
	slow.LTime = first.LTime + 1
	order := newLatestIndex()
	if isLate(order, first, now) || isLate(order, slow, now) {
		t.Error("got a late event among rising Lamport times, want none")
	}
	if !isLate(order, deployAt(now.Add(-time.Minute/2), false), now) {
		t.Error("an event from before the first event is not late")
	}
}

// Threat C05: a member can choose the order and the time of arrival, but not which event is later.
func TestOnlyTheOlderEventIsLateWithAnyClocksAndArrival(t *testing.T) {
	const skew = 55 * time.Second
	begin := time.Now()
	for _, ahead := range [][2]time.Duration{{0, 0}, {skew, skew}, {-skew, -skew}, {skew, -skew}, {-skew, skew}} {
		older, newer := deployAt(begin.Add(ahead[0]), true), deployAt(begin.Add(time.Second+ahead[1]), true)
		newer.LTime = max(newer.LTime, older.LTime+1)
		for _, delay := range []time.Duration{0, 2 * skew} {
			for first, second := range map[*Delivery]*Delivery{older: newer, newer: older} {
				running, restarted := newLatestIndex(), newLatestIndex()
				isLate(running, first, begin.Add(time.Second))
				restarted.restoreArrivals([]*entry{{Name: first.Name, LTime: first.LTime}})
				now, want := begin.Add(time.Second+delay), second == older
				if a, b := isLate(running, second, now), isLate(restarted, second, now); a != want || b != want {
					t.Errorf("clocks %v, delay %v: late is %t, and %t after a restart, want %t",
						ahead, delay, a, b, want)
				}
			}
		}
	}
}

func TestExpiredEventMakesNoEventLateAfterARestart(t *testing.T) {
	now := time.Now()
	for state, want := range map[outcome.State]bool{outcome.Done: true, outcome.Expired: false} {
		order := newLatestIndex()
		order.restoreArrivals([]*entry{{Name: "deploy", LTime: uint64(now.UnixMilli()), Jobs: []Job{{State: state}}}})
		if got := isLate(order, deployAt(now.Add(-time.Minute), false), now); got != want {
			t.Errorf("after a later event that is %s: late is %t, want %t", state, got, want)
		}
	}
}
