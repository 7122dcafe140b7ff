package secgossip

import (
	"maps"
	"time"
)

// Figures holds the statistics of a node for monitoring. It contains no names.
type Figures struct {
	Members     map[Status]int
	States      map[State]int
	Epoch       uint64 // number of the epoch in use
	Age         time.Duration
	Sealed      uint64 // datagrams encrypted with the epoch in use; see EpochStatus
	Rotations   uint64 // number of epoch changes since the node started
	Keepers     int    // number of live keepers
	Behind      int    // live members that have used another epoch since the switch
	ClockOffset time.Duration
	Unwritten   int               // number of state files whose last write failed
	Overdue     int               // number of members whose certificate renewal is overdue
	Until       time.Time         // when the certificate of this node expires
	Counters    map[string]uint64 // counters of sent, received, refused and dropped items, by metric name
}

// Figures returns the current statistics of the node.
func (n *Node) Figures() Figures {
	primary := n.config.Keyring.Keyring().Primary()
	age := n.clock.Cluster().Sub(primary.Created)
	f := Figures{
		Members:     make(map[Status]int),
		States:      make(map[State]int),
		Epoch:       primary.Number,
		Age:         age,
		Sealed:      n.rotator.EncryptedPacketCount(primary.Number, age),
		Rotations:   n.rotator.Rotations(),
		ClockOffset: n.clock.View().Offset,
		Unwritten:   n.files.WriteFailures.Count(),
		Overdue:     n.health.OverdueCount(),
		Until:       n.health.OwnCredential().NotAfter,
		Counters:    n.counters(),
	}
	for _, m := range n.members.All() {
		f.Members[m.Status]++
		f.States[m.State]++
		if !m.Status.IsLive() {
			continue
		}
		if m.Keeper {
			f.Keepers++
		}
		if m.Epoch != primary.Number && !n.rotator.IsEpochOutdated(m) {
			f.Behind++
		}
	}
	return f
}

// counters returns the counters of all parts of the node, by metric name.
func (n *Node) counters() map[string]uint64 {
	all := map[string]uint64{
		"statements_bad":  n.queues.epochs.DroppedPackets.Load() + n.queues.revocations.DroppedPackets.Load(),
		"notices_dropped": n.notices.droppedCount.Load(),
	}
	maps.Copy(all, n.members.Counters())
	maps.Copy(all, n.events.Counters())
	maps.Copy(all, n.queries.Counters())
	maps.Copy(all, n.transport.Counters())
	return all
}
