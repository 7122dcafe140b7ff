package secgossip

import (
	"maps"
	"time"
)

// Figures are the node's statistics, for monitoring. No name is among them.
type Figures struct {
	Members     map[Status]int
	States      map[State]int
	Epoch       uint64 // the one in use
	Age         time.Duration
	Sealed      uint64 // datagrams sealed in it, as EpochStatus has it
	Rotations   uint64 // how often another epoch came into use since the start
	Keepers     int    // that are alive
	Behind      int    // live members not known to use the epoch in use
	ClockOffset time.Duration
	Unwritten   int               // files that the disk did not take the last time
	Overdue     int               // members whose certificate should have been renewed by now
	Until       time.Time         // when the certificate of this node ends
	Counters    map[string]uint64 // of what was sent, received, refused and dropped
}

// Figures returns the node's numbers as they are now.
func (n *Node) Figures() Figures {
	primary := n.config.Keyring.Keyring().Primary()
	age := n.clock.Cluster().Sub(primary.Created)
	f := Figures{
		Members:     make(map[Status]int),
		States:      make(map[State]int),
		Epoch:       primary.Number,
		Age:         age,
		Sealed:      n.rotator.SealedCount(primary.Number, age),
		Rotations:   n.rotator.Rotations(),
		ClockOffset: n.clock.View().Offset,
		Unwritten:   n.unwritten.Count(),
		Overdue:     n.health.OverdueCount(),
		Until:       n.health.OwnCredential().NotAfter,
		Counters:    n.counters(),
	}
	for _, m := range n.Members() {
		f.Members[m.Status]++
		f.States[m.State]++
		if !m.Status.IsLive() {
			continue
		}
		if m.Keeper {
			f.Keepers++
		}
		if m.Epoch != primary.Number {
			f.Behind++
		}
	}
	return f
}

// counters are the node's own and its transport's.
func (n *Node) counters() map[string]uint64 {
	all := map[string]uint64{
		"statements_bad":  n.rotator.BadStatements(),
		"notices_dropped": n.notices.dropped.Load(),
	}
	maps.Copy(all, n.members.Counters())
	maps.Copy(all, n.events.Counters())
	maps.Copy(all, n.queries.Counters())
	maps.Copy(all, n.transport.Counters())
	return all
}
