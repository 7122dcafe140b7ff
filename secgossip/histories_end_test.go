package secgossip

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip/internal/events"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
)

const (
	// convergeDeadline is how soon after the last fault all hosts have one epoch and see each other alive.
	convergeDeadline = 10 * time.Second

	// newEpochDeadline is how soon another epoch is in use after a revocation. An interrupted rotation is resumed after
	// 40 s, and waits 20 s for a host whose disk is full.
	newEpochDeadline = 90 * time.Second

	// repairDeadline is how soon an event is everywhere that gossip lost, also where the disk has room again. One with a
	// payload beside it may have to wait until others are old enough, by a clock that was ahead when they came.
	repairDeadline        = 2*persist.RetryEvery + 10*time.Second
	payloadRepairDeadline = events.PayloadAge + pki.Tolerance + repairDeadline
)

// wantRecovery ends all faults but one full disk of a keeper, then that too, and wants the cluster to be well each time.
// It returns how long it took to have one epoch again.
func (h *history) wantRecovery() time.Duration {
	h.c.t.Helper()
	defer func() {
		if h.c.t.Failed() {
			h.c.t.Log(h)
		}
	}()
	full, busy := h.keeper(), h.anyHost()
	if h.random.IntN(2) == 0 {
		busy = full
	}
	late := h.random.IntN(3) == 0 // a revocation whose epoch the keeper that acts cannot make
	if late {
		full = h.hosts[0]
	}
	last := h.addStep(time.Since(h.begin), fmt.Sprintf("all faults are over, but the disk of %s is full, and a script fires at %s", full.name, busy.name), func() {})
	for _, m := range h.hosts {
		h.start(m)
	}
	for at := last.at; at < last.at+10*time.Minute; at += loopPause {
		h.addBackground(at, func() { h.clients.fireTwo(busy) })
	}
	full.fillDisk(0)
	if late {
		h.banBriefly(h.hosts[1])
	}
	hosts, evicted := h.members()
	others := slices.DeleteFunc(slices.Clone(hosts), func(m *historyHost) bool { return m == full })

	soon := convergeDeadline
	if !h.planState.punctual { // who was cut off refuses an epoch from while clocks were days behind, until the next is made
		soon = newEpochDeadline
	}
	took := h.awaitNoProblems(soon, func() []string { return convergenceProblems(others, hosts) })
	h.awaitNoProblems(convergeDeadline, func() []string { return revocationProblems(hosts) })
	h.awaitNoProblems(newEpochDeadline, func() []string { return staleEpochProblems(others, evicted) })
	full.clearDisk()
	h.awaitNoProblems(soon, func() []string { return convergenceProblems(hosts, hosts) })
	keeper := h.keeper()
	h.awaitNoProblems(newEpochDeadline, func() []string { return h.tryRotation(keeper, hosts) })
	for _, m := range hosts {
		h.clients.fire(m, 0, time.Second)
	}
	end := time.Now()
	h.awaitNoProblems(repairDeadline, func() []string { return h.clients.deliveryProblems(hosts, end, rpcauth.MaxEventPayload) })
	h.awaitNoProblems(payloadRepairDeadline, func() []string { return h.clients.deliveryProblems(hosts, end, rpcauth.MaxLargePayload) })
	h.actions = nil
	h.calls.Wait()
	return took
}

// banBriefly has a keeper ban a stolen home, and interrupts the call before there is another epoch.
func (h *history) banBriefly(keeper *historyHost) {
	var s *step
	s = h.addStep(time.Since(h.begin), keeper.name+" bans s0, and is interrupted at once", func() {
		h.call(s, keeper, time.Millisecond, func(ctx context.Context, node *Node) error {
			_, err := node.Revoke(ctx, Order{Verb: VerbBan, Name: "s0"})
			return err
		})
	})
	h.runFor(time.Second)
}

// members returns the hosts that must be members at the end, and those that were evicted.
func (h *history) members() (hosts, evicted []*historyHost) {
	for _, m := range h.reserve {
		if m.joined.Load() != nil {
			h.hosts = append(h.hosts, m)
		} else {
			m.kill()
		}
	}
	for _, m := range h.hosts {
		// Of an interrupted call nobody knows the result.
		known := m.isEvictionOrdered.Load() && slices.ContainsFunc(h.hosts[:3], func(keeper *historyHost) bool {
			return slices.ContainsFunc(keeper.node.Revocations(), func(r Revocation) bool { return r.Name == m.name })
		})
		if known || m.isEvicted.Load() {
			evicted = append(evicted, m)
		} else {
			hosts = append(hosts, m)
		}
	}
	return hosts, evicted
}

// awaitNoProblems waits until there are no problems, while scripts go on, and returns how long that took.
func (h *history) awaitNoProblems(limit time.Duration, problems func() []string) time.Duration {
	h.c.t.Helper()
	begin := time.Now()
	for {
		found := problems()
		took := time.Since(begin)
		if len(found) == 0 {
			return took
		}
		if took > limit {
			const most = 10
			if more := len(found) - most; more > 0 {
				found = append(found[:most], fmt.Sprintf("and %d more", more))
			}
			h.c.t.Errorf("after %v:\n%s", limit, strings.Join(found, "\n"))
			return took
		}
		h.runFor(200 * time.Millisecond)
	}
}

// convergenceProblems says whether these hosts use several epochs, and which members do not see others alive.
func convergenceProblems(hosts, members []*historyHost) (problems []string) {
	if len(epochsInUse(hosts)) != 1 {
		problems = append(problems, "there are several epochs in use: "+describeEpochs(hosts))
	}
	for _, m := range members {
		for _, other := range members {
			if status := m.node.members.Status(pki.Name(other.name)); !status.IsLive() {
				problems = append(problems, fmt.Sprintf("%s sees %s %q", m.name, other.name, status))
			}
		}
	}
	return problems
}

func epochsInUse(all []*historyHost) []string {
	var hosts []*host
	for _, m := range all {
		hosts = append(hosts, m.host)
	}
	return primaryEpochs(hosts...)
}

// describeEpochs says which epochs hosts have.
func describeEpochs(hosts []*historyHost) string {
	var all []string
	for _, m := range hosts {
		all = append(all, m.name+" has "+m.epochs())
	}
	return strings.Join(all, ", ")
}

// revocationProblems says which hosts do not know the same revocations as the first.
func revocationProblems(hosts []*historyHost) (problems []string) {
	known := func(m *historyHost) string {
		var names []string
		for _, r := range m.node.Revocations() {
			names = append(names, r.Name)
		}
		slices.Sort(names)
		return strings.Join(names, " ")
	}
	want := known(hosts[0])
	for _, m := range hosts[1:] {
		if got := known(m); got != want {
			problems = append(problems, fmt.Sprintf("%s knows the revocations of %q, and %s those of %q", m.name, got, hosts[0].name, want))
		}
	}
	return problems
}

// staleEpochProblems says which hosts use an epoch from before the last revocation, and which have one in use though they
// were evicted.
func staleEpochProblems(hosts, evicted []*historyHost) (problems []string) {
	for _, m := range hosts {
		_, primary := m.node.EpochState()
		if sum, _ := m.node.revocations.Sum(); m.node.ledger.RevocationSum(primary) != sum {
			problems = append(problems, fmt.Sprintf("%s uses epoch %d, from before the last revocation: it has %s", m.name, primary, m.epochs()))
		}
	}
	now := epochsInUse(hosts)
	for _, m := range evicted {
		for _, e := range m.node.Epochs() {
			if slices.Contains(now, fmt.Sprint(e.Number, " ", e.Fingerprint)) {
				problems = append(problems, fmt.Sprintf("%s was evicted and has epoch %d, which is in use: %s", m.name, e.Number, describeEpochs(hosts)))
			}
		}
	}
	return problems
}

// tryRotation rotates, and says why that is not possible or who does not follow.
func (h *history) tryRotation(keeper *historyHost, hosts []*historyHost) []string {
	rotation, err := keeper.node.Rotate(h.context, ignoreProgress)
	if err != nil {
		return []string{fmt.Sprintf("%s cannot rotate: %v: it has %s", keeper.name, err, keeper.epochs())}
	}
	if slices.ContainsFunc(hosts, func(m *historyHost) bool { return slices.Contains(rotation.Missing, m.name) }) {
		return []string{fmt.Sprintf("%s rotates, and %q do not follow: %s", keeper.name, rotation.Missing, describeEpochs(hosts))}
	}
	return nil
}
