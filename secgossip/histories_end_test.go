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
	// convergeDeadline is the time after the last fault within which all hosts must use one epoch and see
	// each other alive.
	convergeDeadline = 10 * time.Second

	// newEpochDeadline is the time after a revocation within which a new epoch must be in use. An interrupted
	// rotation resumes after 40 s, and waits 20 s for a host whose disk is full.
	newEpochDeadline = 90 * time.Second

	// repairDeadline is the time within which a lost event must reach all hosts, including hosts whose disk
	// was full. A large payload may also have to wait until older payloads can be evicted, by a clock that
	// was ahead.
	repairDeadline        = 2*persist.RetryEvery + 10*time.Second
	payloadRepairDeadline = events.MinPayloadEvictionAge + pki.Tolerance + repairDeadline
)

// wantRecovery ends all faults except the full disk of one keeper, and checks that the cluster recovers. Then
// it frees that disk and checks again. It returns the time until the hosts first used one epoch.
func (h *history) wantRecovery() time.Duration {
	h.c.t.Helper()
	defer func() {
		if h.c.t.Failed() {
			h.c.t.Log(h)
		}
	}()
	full, busy := h.keeper(), h.anyHost()
	if h.rng.IntN(2) == 0 {
		busy = full
	}
	late := h.rng.IntN(3) == 0 // adds a revocation whose epoch the acting keeper cannot write
	if late {
		full = h.hosts[0]
	}
	last := h.addStep(time.Since(h.begin), fmt.Sprintf("all faults are over, but the disk of %s is full, and a script fires at %s", full.name, busy.name), func() {})
	for _, m := range h.hosts {
		h.start(m)
	}
	for at := last.offset; at < last.offset+10*time.Minute; at += loopPause {
		h.addBackground(at, func() { h.clients.fireTwo(busy) })
	}
	full.fillDisk(0)
	if late {
		h.banBriefly(h.hosts[1])
	}
	hosts, evicted := h.members()
	others := slices.DeleteFunc(slices.Clone(hosts), func(m *historyHost) bool { return m == full })

	soon := convergeDeadline
	if !h.planState.punctual { // a partitioned host rejects an epoch that is dated days back, and needs the next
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

// banBriefly makes a keeper ban a stolen identity, and cancels the call before the new epoch exists.
func (h *history) banBriefly(keeper *historyHost) {
	var s *step
	s = h.addStep(time.Since(h.begin), keeper.name+" bans s0, and is interrupted at once", func() {
		h.call(s, keeper, time.Millisecond, func(ctx context.Context, node *Node) error {
			_, err := node.Revoke(ctx, RevocationRequest{Verb: VerbBan, Name: "s0"})
			return err
		})
	})
	h.runFor(time.Second)
}

// members returns the hosts that must be members at the end, and those that were evicted.
func (h *history) members() (hosts, evicted []*historyHost) {
	for _, m := range h.reserve {
		if m.joinedAt.Load() != nil {
			h.hosts = append(h.hosts, m)
		} else {
			m.kill()
		}
	}
	for _, m := range h.hosts {
		// The result of an interrupted call is unknown, so ask the keepers.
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

// awaitNoProblems runs the background actions until problems returns nothing, and returns the time that this
// took. It fails the test after limit.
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

// convergenceProblems reports whether hosts use several epochs, and which members do not see each other
// alive.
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

// describeEpochs lists the epochs of each host.
func describeEpochs(hosts []*historyHost) string {
	var all []string
	for _, m := range hosts {
		all = append(all, m.name+" has "+m.epochs())
	}
	return strings.Join(all, ", ")
}

// revocationProblems describes the hosts whose revocations differ from those of the first host.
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

// staleEpochProblems describes the hosts that use an epoch from before the last revocation, and the evicted
// hosts that have the current epoch.
func staleEpochProblems(hosts, evicted []*historyHost) (problems []string) {
	for _, m := range hosts {
		_, primary := m.node.EpochState()
		if sum, _ := m.node.revocations.Checksum(); m.node.ledger.InstallStatement(primary).RevocationsDigest != sum {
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

// tryRotation rotates the key. It returns a description of the error, or of the hosts that did not follow.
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
