package memnet

import (
	"container/heap"
	"time"
)

// flight is a scheduled arrival of a datagram or segment. arrive runs under the network's lock.
type flight struct {
	dueAt  time.Time
	seq    uint64
	arrive func()
}

// flights is a heap ordered by arrival time. Flights with the same time arrive in the order of sending, which
// separate timers would not guarantee.
type flights []flight

func (f flights) Len() int { return len(f) }
func (f flights) Less(i, j int) bool {
	if !f[i].dueAt.Equal(f[j].dueAt) {
		return f[i].dueAt.Before(f[j].dueAt)
	}
	return f[i].seq < f[j].seq
}
func (f flights) Swap(i, j int) { f[i], f[j] = f[j], f[i] }
func (f *flights) Push(x any)   { *f = append(*f, x.(flight)) }
func (f *flights) Pop() any {
	old := *f
	last := old[len(old)-1]
	*f = old[:len(old)-1]
	return last
}

// scheduleArrivalLocked schedules arrive for the time at. If that time has come, it calls arrive immediately.
func (n *Network) scheduleArrivalLocked(at time.Time, arrive func()) {
	if !at.After(time.Now()) {
		arrive()
		return
	}
	n.flightCount++
	heap.Push(&n.flights, flight{dueAt: at, seq: n.flightCount, arrive: arrive})
	if n.flights[0].seq == n.flightCount {
		n.rearmLocked()
	}
}

// rearmLocked sets the timer to the next arrival.
func (n *Network) rearmLocked() {
	n.stopTimerLocked(n.flightTimer)
	if len(n.flights) > 0 {
		n.flightTimer = n.startTimerLocked(time.Until(n.flights[0].dueAt), n.deliverDueLocked)
	}
}

// deliverDueLocked completes all flights whose time has come.
func (n *Network) deliverDueLocked() {
	for now := time.Now(); len(n.flights) > 0 && !n.flights[0].dueAt.After(now); {
		heap.Pop(&n.flights).(flight).arrive()
	}
	n.rearmLocked()
}
