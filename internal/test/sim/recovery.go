//go:build linux

package sim

import (
	"errors"
	"time"
)

const (
	// reunionTime is the time after the last fault within which members list each other as alive and use one epoch.
	// It applies in a good network, unless a clock was wrong, weeks have passed or a host is starved.
	reunionTime = 10 * time.Second
	// joinPause is the longest time between two attempts of a new host to join, with the default retry-interval.
	joinPause = 19 * time.Second
	// starvedTime is how long a host counts as short of processor time after a pause. It then rejoins only every 20 s.
	starvedTime = time.Minute
	// valueTime is the time after the last fault within which each host completes each value, or `status` names it.
	valueTime = 30 * time.Second
	// recoveryTime is the time after the last fault within which all promises hold.
	recoveryTime = 90 * time.Second
	// takeoverTime is how long a keeper waits for another keeper to do due work, plus the interval of its checks.
	takeoverTime = 65 * time.Second
	// patience limits how long a run continues after a promise was late.
	patience = 3 * time.Minute
)

// awaitPromise waits until verify returns nil. If that takes longer than limit, await records a violation.
func (w *world) awaitPromise(check string, limit time.Duration, verify func() error) {
	begun := time.Now()
	for pause := time.Second; ; pause = min(2*pause, 8*time.Second) {
		isLate := time.Since(begun) >= limit
		err := verify()
		switch {
		case err == nil:
			return
		case time.Since(begun) > max(limit, patience):
			w.failf(check, "%v", err)
			w.abortf("recovery", "%s, even after %v: %v", check, max(limit, patience), err)
		case isLate:
			w.failf(check, "after %v: %v", limit, err)
			pause = 30 * time.Second
			time.Sleep(pause)
		default:
			w.detailf("     waiting: %v", err)
			time.Sleep(min(pause, limit-time.Since(begun)))
		}
	}
}

// recoverCluster ends all faults, and checks that the cluster keeps its promises again by itself.
func (s *step) recoverCluster() {
	s.logf("all faults end")
	s.endFaults()
	s.logf("all steps have ended")
	s.awaitTemporaryHosts()
	begun := time.Now()
	rest := func() time.Duration { return max(time.Until(begun.Add(recoveryTime)), 15*time.Second) }
	if s.hasOpenEviction() {
		s.awaitPromise("evictions succeed", recoveryTime, s.completeEvictions)
		begun = time.Now()
	}
	isQuick := !s.traits.isRough() && !s.hadTrouble(wrongClock|weeksPass, s.recoveredAt) &&
		!s.hadTrouble(paused, begun.Add(-starvedTime))
	if isQuick {
		s.awaitReunion()
	}
	for _, h := range s.membersWhere((*host).hasOpenSettings) {
		s.awaitPromise("reloads succeed", rest(), func() error { return s.reloadAgent(h) })
	}
	s.awaitValues(begun)
	s.settleReleases()
	if !isQuick {
		s.awaitPromise("members are alive", rest(), s.verifyAllMembers)
		s.awaitPromise("revocations spread", rest(), s.verifyRevocations)
	}
	s.awaitPromise("accepted events run", rest(), s.verifyEvents)
	s.awaitPromise("one epoch is in use", recoveryTime, func() error { return s.verifyEpoch(s.members, false) })
	s.awaitPromise("status is true", recoveryTime, func() error { return s.verifyStatus(pick(s, s.members...)) })
	s.checkPastEvents()
	s.probeCommands()
	s.markRecovered()
}

// awaitReunion checks that the members find each other within reunionTime, and share their revocations as quickly.
func (s *step) awaitReunion() {
	limit := reunionTime
	if len(s.membersWhere(func(h *host) bool { return h.joinedAt.IsZero() })) > 0 {
		limit += joinPause
	}
	hasOldTags := false // a short loss of packets causes no failure, so only the next push/pull brings lost tags
	s.awaitPromise("members reunite quickly", limit, func() error {
		err := s.verifyAllMembers()
		if hasOldTags = errors.Is(err, errOldTags) && s.hadTrouble(impaired, s.recoveredAt); err != nil && !hasOldTags {
			return err
		}
		return s.verifySamePrimary()
	})
	s.awaitPromise("revocations spread", reunionTime, s.verifyRevocations)
	if hasOldTags {
		s.awaitPromise("members are alive", recoveryTime-reunionTime, s.verifyAllMembers)
	}
}

// awaitValues waits until each member has completed each value. It reloads a host whose handler has failed, because the
// pauses between the agent's own attempts grow to an hour.
func (s *step) awaitValues(begun time.Time) {
	s.awaitPromise("values reach each host", recoveryTime, func() error {
		s.noteEvictionWarnings()
		err := s.verifyValues()
		open, isIncomplete := errors.AsType[incompleteError](err)
		if !isIncomplete || time.Since(begun) < valueTime {
			return err
		}
		h, keeper := open.host, s.members[0]
		if report, r := s.askStatus(keeper); !report.hasWarning(keeper, h, "") && errors.Is(s.verifyValues(), open) {
			s.failf("status names hosts without a value", "after %v, %v: %v", valueTime, err, r)
		}
		for _, h := range s.members {
			last := h.lastRun(h.settings.latest().value.programsFor("deploy")[0])
			if last != nil && last.state != stateDone {
				_ = s.reloadAgent(h) // the next attempt repeats it
			}
		}
		return err
	})
}

// probeCommands checks that the main commands succeed in a cluster without faults.
func (s *step) probeCommands() {
	const check = "commands work without faults"
	s.awaitSingleEpoch() // the next rotation would hide the epochs that an interrupted rotation has left
	s.awaitPromise(check, recoveryTime, s.verifyRotation)
	for _, v := range s.values {
		if v == s.values[0] || s.isValueEnded(v) {
			if r := s.changeValue(s.admin, pick(s, s.members...), v, "wait"); r.code != 0 {
				s.failf("set works without faults", "got %v", r)
			}
			v.settled = len(v.changes) - 1
		}
	}
	if r := s.fireEvent(s.admin, pick(s, s.members...), s.newEvent("work", filter{}), waitDone); r.code != 0 {
		s.failf("event works without faults", "got %v", r)
	}
	s.awaitPromise("queries are answered", valueTime, func() error { return s.verifyQuery(pick(s, s.members...)) })
	s.awaitSingleEpoch()
}

// awaitSingleEpoch waits until no member holds an old epoch. If only the last keeper holds one, that keeper first waits
// for each other keeper.
func (s *step) awaitSingleEpoch() {
	limit := recoveryTime + time.Duration(len(s.keepers())-1)*takeoverTime
	s.awaitPromise("old epochs are removed", limit, func() error { return s.verifyEpoch(s.members, true) })
}

// markRecovered records that all members know each other, and removes the evicted hosts.
func (s *step) markRecovered() {
	for _, e := range s.evictions {
		if h := s.findHost(e.name); e.isOpen() && h != nil {
			h.cutPower()
			h.downtime.endPeriod() // the host is gone, so its state is no trouble
		}
		e.isComplete = true
	}
	if s.ci == nil {
		s.enrollCI()
	}
	time.Sleep(time.Millisecond)
	s.recoveredAt = time.Now()
	for _, h := range s.members {
		h.joinedAt, h.knownAt, h.isPinned = s.recoveredAt, s.recoveredAt, false
	}
	s.logf("the cluster has recovered")
}

// inspectCluster leaves all faults as they are, and checks that the reports of the running agents become true. It does
// nothing during a fault whose effects the simulator cannot predict.
func (s *step) inspectCluster() {
	s.sayf("the operator waits, and inspects the cluster")
	time.Sleep(detectionTime)
	isKnown := func(h *host) bool { return !h.knownAt.IsZero() && !h.hadTrouble(lostState, h.knownAt) }
	isUnclear := s.hadTrouble(impaired|slowDisk|wrongClock|weeksPass|paused, s.recoveredAt) || s.traits.isRough()
	if isUnclear || s.hasOpenEviction() || len(s.membersWhere(isKnown)) < len(s.members) {
		return
	}
	for _, at := range s.membersWhere(func(h *host) bool {
		return !h.hadTrouble(down, time.Now().Add(-detectionTime))
	}) {
		s.awaitPromise("members is true", recoveryTime, func() error { _, err := s.verifyMembers(at); return err })
		s.awaitPromise("status is true", recoveryTime, func() error { return s.verifyStatus(at) })
		s.awaitPromise("queries are answered", recoveryTime, func() error { return s.verifyQuery(at) })
		s.awaitConverged(at)
	}
	s.awaitPromise("accepted events run", recoveryTime, s.verifyEvents)
}
