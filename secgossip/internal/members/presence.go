package members

import (
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// State is how a member is, in more detail than its Status, which has Serf's words.
type State string

// The states that no Status has. The others are those of the same name.
const (
	StateAway   State = "away"   // its agent was stopped, as at a reboot, and is expected back
	StateUnseen State = "unseen" // known from an earlier run of this node, and not met since its start
	StateGone   State = "gone"   // it left for good, or was removed
)

const (
	// awayTimeout is how long a member may be away: longer than a reboot or an upgrade takes. Then it counts as
	// failed.
	awayTimeout = 10 * time.Minute

	// unseenTimeout is how long a node that starts looks for a member before the member counts as failed: it
	// tries all that it knows several times meanwhile.
	unseenTimeout = time.Minute
)

// ExpectKnownNodes makes members of all nodes that are in the roster and were not revoked: they are known from an earlier
// run. memberlist forgets them at a restart, and ignores what others say of a member that has failed.
func (l *List) ExpectKnownNodes() {
	for _, p := range l.config.Roster.Peers() {
		if p.Name != l.config.Name && !l.config.Roster.IsRevoked(p) {
			l.states.expectMember(string(p.Name))
		}
	}
}

// ExpectNode does the same for one node, whose record is accepted only now.
func (l *List) ExpectNode(name pki.Name) { l.states.expectMember(string(name)) }

// presence returns how a member is, and since when. Both are empty for a node that is no member.
func (l *List) presence(p *guard.Peer) (status Status, state State, since time.Time) {
	one := l.states.copyState(string(p.Name))
	switch {
	case !one.isMember():
		return "", "", time.Time{}
	case l.config.Roster.IsRevoked(p):
		status = StatusEvicted // whatever memberlist has found out yet
	case one.status == StatusAlive && p.Record.Leaving:
		status = StatusLeaving
	case one.status == StatusAlive && l.states.isSuspect(string(p.Name)):
		status = StatusSuspect
	case one.status == StatusAlive:
		status = StatusAlive
	case one.isGone:
		return StatusLeft, StateGone, one.since
	case p.Record.Leaving, one.status == StatusLeft: // the latter has a new record, and is not back yet
		if since = one.since; one.status == "" {
			since = l.signedAt(p.Record, one.since)
		}
		return statusWithTimeout(StatusLeft, since, awayTimeout), StateAway, since
	case one.status == "":
		return statusWithTimeout(StatusSuspect, one.since, unseenTimeout), StateUnseen, one.since
	default:
		status = StatusFailed
	}
	return status, State(status), one.since
}

// statusWithTimeout is StatusFailed when a member has been missed for too long, and the given status before.
func statusWithTimeout(before Status, since time.Time, patience time.Duration) Status {
	if time.Since(since) >= patience {
		return StatusFailed
	}
	return before
}

// signedAt is when a node signed a record by its own clock, and at the latest when this node started.
func (l *List) signedAt(r wire.Record, started time.Time) time.Time {
	ago := l.config.Now().Sub(time.UnixMilli(int64(r.Sequence)))
	if signed := time.Now().Add(-ago); signed.Before(started) {
		return signed
	}
	return started
}

// reportOverdue tells the observer once that a member counts as failed which memberlist has not reported so: it
// has been away for too long, or was not met since the start.
func (l *List) reportOverdue(p *guard.Peer) {
	status, state, _ := l.presence(p)
	if status == StatusFailed && (state == StateAway || state == StateUnseen) && l.states.markFailureReported(string(p.Name)) {
		l.queueMemberEvent("member-failed", StatusFailed, string(p.Name))
	}
}

// isGone reports whether a node has left for good, or was removed. A node that had left before this node knew it
// counts as gone, because it is no member here: only its record came, from a member that still holds it.
func (l *List) isGone(name pki.Name) bool {
	one, p := l.states.copyState(string(name)), l.config.Roster.Get(name)
	return one.isGone || !one.isMember() && p != nil && p.Record.Leaving
}

// IsExpected reports whether a node is a member, also if it has failed or is away: it has neither left for good nor
// been removed.
func (l *List) IsExpected(name pki.Name) bool {
	one := l.states.copyState(string(name))
	return one.isMember() && !one.isGone
}
