package guard

import (
	"errors"
	"maps"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// suspicionCounter counts the recent false suspicions of each member, grouped by suspect. A suspicion is false if the
// suspect refutes it.
//
// Threat C02: each suspicion costs all members some packets, and many false suspicions hide a true suspicion.
type suspicionCounter map[pki.Name]map[pki.Name]suspicionCount // by accuser, then by suspect

type suspicionCount struct {
	count    int
	lastTime time.Time
}

const (
	// suspicionPause is the time after a false suspicion during which the accuser cannot suspect the same member again.
	suspicionPause = time.Minute

	// If a member has sent maxFalseSuspicions false suspicions of at least minFalseSuspects members, the
	// Filter reports it to Members.QuarantineMember. In a small cluster, false suspicions of all other members are
	// enough. The count for a suspect expires suspicionLifetime after the latest false suspicion.
	//
	// A host that receives no packets reaches these limits, too. Malicious members can provoke false
	// suspicions if they do not answer an honest member. But at least minFalseSuspects of them are necessary to
	// reach the limit.
	maxFalseSuspicions = 8
	minFalseSuspects   = 5
	suspicionLifetime  = 10 * time.Minute
)

// errFalseSuspicions is reported if a member repeatedly suspects members that are alive.
var errFalseSuspicions = errors.New("it reports live hosts as failed")

// IsFalseSuspicion reports whether Members.QuarantineMember received err because of false suspicions, not because of
// conflicting claims. The cause may be a fault of the member's host or network.
func IsFalseSuspicion(err error) bool { return errors.Is(err, errFalseSuspicions) }

// isPaused reports whether suspicions of subject by accuser are ignored at the moment.
func (c suspicionCounter) isPaused(accuser, subject pki.Name, now time.Time) bool {
	m, ok := c[accuser][subject]
	return ok && now.Sub(m.lastTime) < suspicionPause
}

// addFalseSuspicion records a false suspicion of subject by accuser. It reports whether the accuser has now reached the
// limits for a cluster of this size. If isExcused is true, the suspicion starts a pause, but does not count.
func (c suspicionCounter) addFalseSuspicion(
	accuser, subject pki.Name, nodeCount int, isExcused bool, now time.Time,
) bool {
	all := c[accuser]
	if all == nil {
		all = make(map[pki.Name]suspicionCount)
		c[accuser] = all
	}
	maps.DeleteFunc(all, func(_ pki.Name, m suspicionCount) bool { return now.Sub(m.lastTime) >= suspicionLifetime })
	m := suspicionCount{all[subject].count, now}
	if !isExcused {
		m.count++
	}
	all[subject] = m
	count, suspects := 0, 0
	for _, m := range all {
		count += m.count
		suspects += min(m.count, 1)
	}
	// One lossy link explains the suspicions of a single member, even if the cluster has no further member.
	return !isExcused && count >= maxFalseSuspicions && suspects > 1 && suspects >= min(minFalseSuspects, nodeCount-1)
}

// ownSuspicions holds the members that the local memberlist has suspected recently, with the time of
// the latest suspicion.
//
// If the network is split, the members of each half suspect the other half, although all members are honest.
// So if a node has suspected maxOwnSuspicions members itself, it does not count the false suspicions of other
// members. In a small cluster, suspicions of all other members are enough. As a side effect, three members
// that do not answer can protect a malicious member.
type ownSuspicions map[pki.Name]time.Time

const maxOwnSuspicions = 3

func (s ownSuspicions) addSuspicion(name pki.Name, now time.Time) {
	maps.DeleteFunc(s, func(_ pki.Name, suspectedAt time.Time) bool {
		return now.Sub(suspectedAt) >= suspicionLifetime
	})
	s[name] = now
}

// isOverLimit reports whether this node has suspected so many members that it cannot count the false suspicions
// of other members.
func (s ownSuspicions) isOverLimit(nodeCount int, now time.Time) bool {
	count := 0
	for _, suspectedAt := range s {
		if now.Sub(suspectedAt) < suspicionLifetime {
			count++
		}
	}
	return count >= min(maxOwnSuspicions, nodeCount-1)
}
