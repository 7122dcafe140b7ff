package queries

import (
	"slices"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// A node that has just started also asks members that it has not met yet. The gossip of the query may have ended when
// such a member appears, so the origin sends the query directly.

// maxDirectCopies limits the packets to an awaited target. The first copies may arrive before the origin's new record.
const maxDirectCopies = 5

// awaitedTarget is a target that the origin had not met when the query was asked. Only receiveLoop changes it.
type awaitedTarget struct {
	name       string
	copiesSent int
	nextCopyAt time.Time
}

// listAwaited returns the targets that this node has not met since its start.
func (x *Exchange) listAwaited(targets []string) (awaited []*awaitedTarget) {
	for _, name := range targets {
		if x.config.Members.IsAwaited(pki.Name(name)) {
			awaited = append(awaited, &awaitedTarget{name: name})
		}
	}
	return awaited
}

// sendToAwaited sends each open query to its awaited targets that have appeared and have not replied. It reports
// whether any target may need another copy.
func (x *Exchange) sendToAwaited(now time.Time) (hasWork bool) {
	for a, targets := range x.listSilentAwaited() {
		hasWork = true
		var due []string
		for _, t := range targets {
			if !now.Before(t.nextCopyAt) && !x.config.Members.IsAwaited(pki.Name(t.name)) {
				t.copiesSent++
				t.nextCopyAt = now.Add(resendAfter)
				due = append(due, t.name)
			}
		}
		x.sendToTargets(a.raw, due)
	}
	return hasWork
}

// listSilentAwaited returns the awaited targets of each open query that have not replied and may get another copy.
func (x *Exchange) listSilentAwaited() map[*Asked][]*awaitedTarget {
	x.mu.Lock()
	defer x.mu.Unlock()
	silent := make(map[*Asked][]*awaitedTarget)
	for _, a := range x.clientQueries {
		for _, t := range a.awaitedTargets {
			hasReplied := slices.Contains(a.byNode[t.name].hasSent[:], true)
			if !a.hasEnded && !hasReplied && t.copiesSent < maxDirectCopies {
				silent[a] = append(silent[a], t)
			}
		}
	}
	return silent
}
