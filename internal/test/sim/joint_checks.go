//go:build linux

package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file has the checks for hosts that act at once. They are stricter than the healing time.

const (
	tagsSpread             = "tags of all hosts spread"
	stopsAreNoFailures     = "an orderly stop is no failure"
	stoppedHostsAreAwaited = "a starting host expects stopped hosts"
	allHostsRenew          = "all hosts renew"
)

const (
	// tagsTime is the time within which all hosts have the new tags of all hosts, unless the network is rough.
	tagsTime = 5 * time.Second
	// startupWait is how long a starting host expects the members that it has saved.
	startupWait = 10 * time.Second
)

// findTimeout returns the shortest time limit that a command of checkAnswers has in any step.
func findTimeout(command string) time.Duration {
	if strings.HasSuffix(command, "--wait") {
		return 5 * time.Second
	}
	return 3 * time.Second
}

// checkTagsSpread checks that some members list the tags that hosts have set since begun. Their commands have ended.
func (s *step) checkTagsSpread(changed []*host, begun time.Time) {
	const witnesses = 3
	endedAt, limit := time.Now().Add(time.Nanosecond), tagsTime
	if s.traits.isRough() {
		limit = s.healingTime()
	}
	time.Sleep(limit - time.Since(begun))
	for range witnesses {
		at := pick(s, s.members...)
		listed, _ := s.listMembers(at, filter{})
		if listed == nil {
			continue
		}
		for _, h := range changed {
			want := h.tags.valuesSince(endedAt)
			isListed := func(t tags) bool { return t["v"] == listed[h.name].Tags["v"] }
			s.expectUnlessf(at.excusePath(h, begun), tagsSpread, slices.ContainsFunc(want, isListed),
				"after %v, %s lists %s with the tags %v, want one of %v",
				time.Since(begun), at.name, h.name, listed[h.name].Tags, want)
		}
	}
}

// disturbances are the troubles after which a host may have wrong facts about another host.
const disturbances = anyTrouble &^ (brokenHandler | lostAnswers | skewedClock)

// excuseMissedStop returns the reason why a host need not have learned of the latest stop of another host.
func (h *host) excuseMissedStop(other *host) excuse {
	healed := other.downtime.from.Add(-h.world.healingTime())
	wasTouched := slices.ContainsFunc(h.world.periods, func(p *period) bool {
		isOnEither := p.isOn(h.machine) || p.isOn(other.machine)
		return p != other.downtime && isOnEither && p.isTroubleSince(disturbances, healed)
	})
	const awayTime = 10 * time.Minute
	return cmp.Or(
		hostEvicted.onlyIf(h.eviction != nil),
		notHealedYet.onlyIf(wasTouched),
		stopLastsLong.onlyIf(time.Since(other.downtime.from) >= awayTime),
		h.excuseOutsider(healed), other.excuseOutsider(healed),
	)
}

// checkStoppedHostAwaited checks a command that has just ended, if h had stopped before the command's agent started.
// The command must include h, unless the command has reached its timeout or the agent's startupWait is over.
func (w *world) checkStoppedHostAwaited(at, h *host, r result, timeout time.Duration, isIncluded bool) {
	stop := h.downtime
	wasStopped := h != at && stop.isOrderly && !stop.exitedAt.IsZero() && stop.exitedAt.Before(at.startedAt)
	if !wasStopped || time.Since(at.startedAt) >= startupWait || time.Since(r.begunAt) >= timeout {
		return
	}
	// After a fault, a member may still list h as alive. The agent then learns in this run that h is down.
	healed := stop.from.Add(-w.healingTime())
	e := cmp.Or(at.excuseAgent(r.begunAt), at.excuseOmission(h, r.begunAt), h.excuseReplies(r.begunAt),
		notHealedYet.onlyIf(w.hadTrouble(disturbances&^down, healed)))
	w.expectUnlessf(e, stoppedHostsAreAwaited, isIncluded, "%v after its start, %s has given up on %s: %v",
		time.Since(at.startedAt), at.name, h.name, r)
}

// verifyRenewals returns an error while the first keeper lists a member whose certificate from an invitation is old.
func (w *world) verifyRenewals() error {
	var report struct {
		Identities []struct {
			Kind, Name string
			Until      time.Time
		}
	}
	if r := w.askAgent(w.members[0], "pki", "list"); !r.decodeJSON(&report) {
		return fmt.Errorf("pki list ended with %v", r)
	}
	for _, listed := range report.Identities {
		h := w.findHost(listed.Name)
		if listed.Kind == "node" && h != nil && h.isMember() && time.Until(listed.Until) < renewalAge {
			return fmt.Errorf("the certificate of %s expires in %v", h.name, time.Until(listed.Until))
		}
	}
	return nil
}
