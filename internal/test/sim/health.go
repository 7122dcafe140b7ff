//go:build linux

package sim

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/test/sim/kernel"
)

// This file decides which hosts a fault has touched. Each function covers the time from its argument since until now.

// startTime limits how long an agent with a good disk takes from its start until it serves clients.
const startTime = 250 * time.Millisecond

// excuseAgent returns the reason why the agent of a host need not have worked.
func (h *host) excuseAgent(since time.Time) excuse {
	return cmp.Or(
		hostEvicted.onlyIf(h.eviction != nil),
		agentIsOff.onlyIf(h.hadTrouble(down|paused, since.Add(-startTime))),
		diskIsSlow.onlyIf(h.hadTrouble(slowDisk, since.Add(-maxSyncTime))),
		clockIsWrong.onlyIf(h.hadTrouble(wrongClock, since.Add(-goodHealingTime))), // members read the clock again
	)
}

// excuseDisk returns the reason why a host need not have stored data.
func (h *host) excuseDisk(since time.Time) excuse {
	return diskIsFull.onlyIf(h.hadTrouble(fullDisk, since))
}

// excusePath returns the reason why two hosts need not have worked together.
func (h *host) excusePath(other *host, since time.Time) excuse {
	e := cmp.Or(h.excuseAgent(since), other.excuseAgent(since), h.excuseDisk(since), other.excuseDisk(since))
	if e != "" || h == other {
		return e
	}
	const ofHost = down | paused | slowDisk | wrongClock | clockJump
	healed := since.Add(-h.world.healingTime())
	wasTouched := h.hadPathTrouble(other, healed) || h.hadTrouble(ofHost, healed) || other.hadTrouble(ofHost, healed)
	if h.IsBehindNAT && other.IsBehindNAT { // their path leads through the other hosts
		wasTouched = wasTouched || !slices.ContainsFunc(h.world.members, func(via *host) bool {
			return !via.IsBehindNAT && cmp.Or(h.excusePath(via, since), via.excusePath(other, since)) == ""
		})
	}
	return cmp.Or(notHealedYet.onlyIf(wasTouched), h.excuseOutsider(healed), other.excuseOutsider(healed))
}

// excuseOutsider returns the reason why a host may have been outside of the cluster, although its agent ran.
func (h *host) excuseOutsider(since time.Time) excuse {
	const obstacles = unreachable | impaired | fullDisk | wrongClock
	if tried := since.Add(-renewalPause); h.mayBeExpired &&
		(h.hadTrouble(obstacles, tried) || h.world.hadKeeperTrouble(obstacles, tried)) {
		return certExpired
	}
	if !h.knownAt.IsZero() {
		return ""
	}
	isEvictedKeeper := func(k *host) bool { return k.isKeeper && k.eviction != nil && k.eviction.isOpen() }
	return cmp.Or(
		notJoinedYet.onlyIf(h.joinedAt.IsZero() || h.joinedAt.After(since)),
		issuerEvicted.onlyIf(slices.ContainsFunc(h.world.hosts, isEvictedKeeper)),
	)
}

// excuseCertificate returns an excuse if the host may not have replaced the certificate from an evicted keeper yet.
func (h *host) excuseCertificate(since time.Time) excuse {
	tried := since.Add(-renewalPause)
	return issuerEvicted.onlyIf(slices.ContainsFunc(h.world.hosts, func(k *host) bool {
		return k.isKeeper && k.eviction != nil && (k.eviction.begunAt.After(tried) || h.excuseKeepers(tried) != "")
	}))
}

// excuseReplies returns an excuse if clients may refuse the replies of the host, because its issuer was evicted. Any
// keeper may have renewed the certificate from the inviter.
func (h *host) excuseReplies(since time.Time) excuse {
	mayBeRenewed := h.hadTrouble(weeksPass|wrongClock, h.addedAt)
	hasEvictedInviter := h.inviter != nil && h.inviter.eviction != nil
	return signerRevoked.onlyIf((mayBeRenewed || hasEvictedInviter) && h.excuseCertificate(since) != "")
}

// excuseKeepers returns an excuse unless the host has reached a healthy keeper.
func (h *host) excuseKeepers(since time.Time) excuse {
	isHealthy := func(keeper *host) bool { return h.excusePath(keeper, since) == "" }
	return noLiveKeeper.onlyIf(!slices.ContainsFunc(h.world.keepers(), isHealthy))
}

// excuseComparison returns the reason why the agent of a host need not have compared its values with a keeper.
func (h *host) excuseComparison(since time.Time) excuse {
	if !h.isKeeper {
		return h.excuseKeepers(since)
	}
	isReached := func(other *host) bool { return other != h && h.excusePath(other, since) == "" }
	return notHealedYet.onlyIf(len(h.world.members) > 1 && !slices.ContainsFunc(h.world.members, isReached))
}

// excuseRefusal returns the reason why an agent may have refused a client. An agent refuses a token until a member has
// sent it the certificate of the token's issuer. The issuer changes while weeks pass.
func (h *host) excuseRefusal(c *client, since time.Time) excuse {
	w := h.world
	isBehind := h.excusePath(w.members[0], since) != ""
	return cmp.Or(
		clientEvicted.onlyIf(c.eviction != nil),
		hostEvicted.onlyIf(h.eviction != nil),
		clockIsWrong.onlyIf(c.hadTrouble(wrongClock, since) || h.hadTrouble(wrongClock, since)),
		notJoinedYet.onlyIf(h.excuseOutsider(since) == notJoinedYet),
		notHealedYet.onlyIf(isBehind && h.hadTrouble(lostState|weeksPass, w.recoveredAt)),
	)
}

// excuseCommand returns the reason why a command of a client at an agent need not have given its documented result.
func (c *client) excuseCommand(at *host, name string, r result) excuse {
	e, since := userInterrupts.onlyIf(r.code == kernel.Killed), r.begunAt
	for _, h := range c.world.listAgents(at, since) {
		e = cmp.Or(e, h.excuseAgent(since), agentIsOff.onlyIf(h.hadTrouble(lostAnswers, since)))
		if r.code == exitRefused || c.eviction != nil {
			e = cmp.Or(e, h.excuseRefusal(c, since))
		}
		if strings.Contains(r.stderr, "issued by a keeper that was revoked") {
			e = cmp.Or(e, h.excuseCertificate(since))
		}
		awaitsRenewal := strings.Contains(r.stderr, "does not accept that host") ||
			strings.Contains(r.stderr, "is not running yet")
		if awaitsRenewal && h.excuseOutsider(since) == certExpired {
			e = cmp.Or(e, certExpired)
		}
		switch name {
		case "members", "status", "handlers outcome":
		case "get":
			e = cmp.Or(e, h.excuseComparison(since).onlyIf(strings.Contains(r.stderr, "may be outdated")))
		case "reload": // reads the certificate, whose renewal may not be stored yet
			e = cmp.Or(e, h.excuseDisk(since).onlyIf(h.mayBeExpired))
		case "set", "unset":
			e = cmp.Or(e, h.excuseDisk(since), h.excuseKeepers(since))
		default:
			e = cmp.Or(e, h.excuseDisk(since))
		}
	}
	return e
}

// checkAnswers checks that a command reports only hosts with a fault as silent.
func (w *world) checkAnswers(command string, at *host, f filter, r result, silent []string, excuses ...excuse) {
	for _, h := range w.members {
		if always, _ := f.matchHost(h, r.begunAt.Add(-w.healingTime())); always {
			e := cmp.Or(at.excusePath(h, r.begunAt), agentIsOff.onlyIf(at.hadTrouble(lostAnswers, r.begunAt)),
				h.excuseReplies(r.begunAt), cmp.Or(excuses...))
			w.expectUnlessf(e, "healthy hosts answer", !slices.Contains(silent, h.name),
				"%s at %s lacks %s: %v", command, at.name, h.name, r)
			w.checkStoppedHostAwaited(at, h, r, findTimeout(command), !slices.Contains(silent, h.name))
		}
	}
}
