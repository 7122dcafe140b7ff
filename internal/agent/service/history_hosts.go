package service

import (
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/secgossip"
)

// hostRecords holds the latest record of each host, of any age. After a start, the node reports a join or a failure
// for each member. These records show which of those events are changes.
type hostRecords struct {
	latest     map[string]*secgossipv1.EventRecord // by name
	isRestored bool                                // latest has the hosts of an earlier run

	self      string    // name of this host
	startedAt time.Time // of this agent
}

// isHostChange reports whether the history records member events of a kind.
func isHostChange(kind handler.Kind) bool {
	return kind == handler.KindMemberJoin || kind == handler.KindMemberFailed ||
		kind == handler.KindMemberLeave || kind == handler.KindMemberEvict
}

// findChange returns the record for a member event, or nil if the event changes nothing. The record has no time if the
// host has joined earlier.
func (r *hostRecords) findChange(seen time.Time, kind handler.Kind, m *secgossipv1.Member) *secgossipv1.EventRecord {
	previous := r.latest[m.GetName()]
	isEvicted := m.GetStatus() == string(secgossip.StatusEvicted)
	switch {
	case kind == handler.KindMemberReap:
		delete(r.latest, m.GetName())
		return nil
	// An update may be the only event for a new host that has the name of an evicted host.
	case kind == handler.KindMemberJoin, kind == handler.KindMemberUpdate && !isEvicted:
		record := newMemberRecord(seen, string(handler.KindMemberJoin), m.GetName(), m.GetPrincipalKey())
		record.GetMember().Arrival = r.describeArrival(m)
		if record.GetMember().GetArrival() != "" {
			return record
		}
		if memberKeyOf(previous) != "" {
			return nil
		}
		record.Seen = nil
		return record
	case !isHostChange(kind), kind == handler.KindMemberFailed && isEvicted: // Serf's event for an eviction
		return nil
	case previous.GetMember().GetType() == string(kind) && !hasOtherKey(previous, m):
		return nil
	}
	return newMemberRecord(seen, string(kind), m.GetName(), m.GetPrincipalKey())
}

// describeArrival returns MemberEvent.arrival for a live member, or "" if the member has joined earlier.
func (r *hostRecords) describeArrival(m *secgossipv1.Member) string {
	previous := r.latest[m.GetName()]
	kind := handler.Kind(previous.GetMember().GetType())
	// In its first run, an agent meets the existing cluster. The sequence number of a record is its time of signing.
	isExisting := !r.isRestored && time.UnixMilli(int64(m.GetRecordSequence())).Before(r.startedAt)
	switch {
	case m.GetName() == r.self, previous == nil && isExisting:
		return ""
	case previous == nil:
		return "first"
	case hasOtherKey(previous, m), kind == handler.KindMemberEvict && memberKeyOf(previous) == "":
		return "replacement"
	case kind != handler.KindMemberJoin:
		return "return"
	}
	return ""
}

// listOmitted returns the latest records that listed lacks. It first forgets the hosts that left or were evicted more
// than historyRetention ago.
func (r *hostRecords) listOmitted(listed []*secgossipv1.EventRecord, now time.Time) []*secgossipv1.EventRecord {
	var omitted []*secgossipv1.EventRecord
	isListed := make(map[*secgossipv1.EventRecord]bool)
	for _, record := range listed {
		isListed[record] = true
	}
	for name, record := range r.latest {
		kind := handler.Kind(record.GetMember().GetType())
		isGone := kind == handler.KindMemberLeave || kind == handler.KindMemberEvict
		if isGone && now.Sub(record.GetSeen().AsTime()) > historyRetention {
			delete(r.latest, name)
		} else if !isListed[record] {
			omitted = append(omitted, record)
		}
	}
	return omitted
}

// memberKeyOf returns the key of the member in a record, or "". The records of earlier releases have no key.
func memberKeyOf(record *secgossipv1.EventRecord) string {
	if members := record.GetMember().GetMembers(); len(members) > 0 {
		return members[0].GetPrincipalKey()
	}
	return ""
}

func hasOtherKey(record *secgossipv1.EventRecord, m *secgossipv1.Member) bool {
	return memberKeyOf(record) != "" && memberKeyOf(record) != m.GetPrincipalKey()
}
