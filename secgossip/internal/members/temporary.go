package members

import (
	"time"

	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
)

// A temporary host may disappear at any time, as in an autoscaling group. The operator marks such a host with
// a tag. The host copies the mark into its record, because members learn only the tags of live hosts.
// Protocol 3.9.

// TemporaryTag is the name of the tag that marks a host as temporary, if its value is yes or true.
const TemporaryTag = "secgossip.temporary"

// vanishTimeout is how long a temporary host may be absent before it has StateVanished. A stopped host gets that state
// in place of StatusFailed.
const vanishTimeout = awayTimeout

// FollowTags signs and announces a new record if TemporaryTag has changed.
func (r *LocalRecord) FollowTags(tags *TagStore) {
	r.mu.Lock()
	isTemporary, _ := scalar.ParseBool(tags.CurrentTags()[TemporaryTag]) // any other value means no
	hasChanged := r.isTemporary != isTemporary
	r.isTemporary = isTemporary
	if hasChanged {
		r.sequenceFloor = max(r.sequenceFloor, r.record.Sequence) // after a failure, Run tries again
	}
	r.mu.Unlock()
	if hasChanged {
		r.Refute(0)
	}
}

// isLongAbsent reports whether a node is a temporary host that has been absent for vanishTimeout. p may be nil.
func (l *List) isLongAbsent(p *guard.Peer) bool {
	return p != nil && p.IsTemporary() && l.states.absenceDuration(string(p.Name)) >= vanishTimeout
}

// hasVanished is like isLongAbsent, but excludes a host that has left for good or was removed. p may be nil.
func (l *List) hasVanished(p *guard.Peer) bool {
	return l.isLongAbsent(p) && !l.states.copyState(string(p.Name)).isGone
}

// VanishedNames returns the sorted names of the members that have StateVanished.
func (l *List) VanishedNames() (names []string) {
	for _, m := range l.All() {
		if m.State == StateVanished {
			names = append(names, m.Name)
		}
	}
	return names
}

// vanishedAt returns when the absence of a node reached vanishTimeout.
func (s *state) vanishedAt() time.Time { return s.changedAt.Add(vanishTimeout - s.earlierAbsence) }

// markVanishingReported records that member-leave is reported for a vanished member. It returns false if that was
// already recorded.
func (s *states) markVanishingReported(name string) bool {
	before := s.updateState(name, func(member *state) { member.hasReportedVanishing = true })
	return !before.hasReportedVanishing
}

// withholdAbsentRecords keeps the records of absent temporary hosts out of syncs. Otherwise each new host would store
// these records and pass them to later hosts, until the rosters are full.
func (l *List) withholdAbsentRecords(nodes []*guard.Peer) {
	var absent []*guard.Peer
	for _, p := range nodes {
		if p.IsTemporary() && p.Name != l.config.Name && l.states.absenceDuration(string(p.Name)) >= recordSettleTime {
			absent = append(absent, p)
		}
	}
	l.config.Roster.Withhold(absent)
}
