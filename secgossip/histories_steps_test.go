package secgossip

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// plan chooses the random steps of the history.
func (h *history) plan() {
	h.planState.punctual = h.rng.IntN(2) == 0
	h.killBusyHost()
	var draw []func(at time.Duration)
	for _, kind := range []struct {
		weight int
		add    func(at time.Duration) // adds a step, unless it is impossible at that time
	}{
		{5, h.rotate},
		{3, h.evict},
		{2, h.banSeveral},
		{3, h.killHost},
		{3, h.killBetweenWrites},
		{2, h.cutNetwork},
		{4, h.fillDisk},
		{2, h.setClock},
		{1, h.setAllClocks},
		{3, h.stopHandlers},
		{1, h.joinHost},
		{2, h.fireInALoop},
	} {
		for range kind.weight {
			draw = append(draw, kind.add)
		}
	}
	for at := h.randomDuration(4 * time.Second); at < historyLength; at += h.randomDuration(7 * time.Second) {
		draw[h.rng.IntN(len(draw))](at)
	}
	h.clients.plan()
}

func (h *history) keeper() *historyHost { return h.hosts[h.rng.IntN(3)] }

// anyHost returns a random host that is never evicted.
func (h *history) anyHost() *historyHost { return h.hosts[h.rng.IntN(historyHosts-2)] }

// weakHost returns one of the two hosts that may be killed or partitioned.
func (h *history) weakHost() *historyHost {
	return h.hosts[(h.planState.first+3*h.rng.IntN(2))%(historyHosts-2)]
}

// reserveFault picks the end time of a fault that starts at the given time. It returns false if another fault
// of this kind is still active on the host.
func (h *history) reserveFault(at, most time.Duration, kind, host string) (end time.Duration, free bool) {
	end = min(at+time.Second+h.randomDuration(most), historyLength)
	if at < h.planState.until[kind+host] {
		return 0, false
	}
	h.planState.until[kind+host] = end
	return end, true
}

// pickCallTimeout returns a random timeout for a call, and a description for the history. Half of all calls
// are interrupted.
func (h *history) pickCallTimeout() (limit time.Duration, text string) {
	if h.rng.IntN(2) == 0 {
		return time.Hour, ""
	}
	limit = h.randomDuration(3 * time.Second)
	return limit, fmt.Sprintf(", and is interrupted after %v", limit)
}

// call runs an operator's call on a node in the background if the node is running, and records the result.
func (h *history) call(s *step, at *historyHost, limit time.Duration, call func(context.Context, *Node) error) {
	node := at.node
	if node == nil {
		s.end(fmt.Errorf("%s is down", at.name))
		return
	}
	h.calls.Go(func() {
		ctx, cancel := context.WithTimeout(h.context, limit)
		defer cancel()
		s.end(call(ctx, node))
	})
}

func (h *history) rotate(at time.Duration) {
	keeper := h.keeper()
	limit, interrupted := h.pickCallTimeout()
	var s *step
	s = h.addStep(at, fmt.Sprintf("%s rotates%s", keeper.name, interrupted), func() {
		h.call(s, keeper, limit, func(ctx context.Context, node *Node) error {
			_, err := node.Rotate(ctx, ignoreProgress)
			return err
		})
	})
}

// evict evicts one of the last two hosts. Its node keeps running and tries to rejoin.
func (h *history) evict(at time.Duration) {
	if h.planState.evictions == 2 {
		return
	}
	h.planState.evictions++
	keeper, subject := h.keeper(), h.hosts[historyHosts-h.planState.evictions]
	limit, interrupted := h.pickCallTimeout()
	var s *step
	s = h.addStep(at, fmt.Sprintf("%s evicts %s%s", keeper.name, subject.name, interrupted), func() {
		run := keeper.run
		h.call(s, keeper, limit, func(ctx context.Context, node *Node) error {
			subject.isEvictionOrdered.Store(true)
			done, err := node.Revoke(ctx, RevocationRequest{Verb: VerbEvict, Name: subject.name})
			if len(done.Revocations) > 0 && !run.isKilled() {
				subject.isEvicted.Store(true)
			}
			return err
		})
	})
}

// banSeveral simulates a script that bans identities which were stolen before their first use.
func (h *history) banSeveral(at time.Duration) {
	keeper, limit := h.keeper(), h.randomDuration(2*time.Second)
	var names []string
	for range 2 + h.rng.IntN(4) {
		h.planState.bans++
		names = append(names, fmt.Sprintf("s%d", h.planState.bans))
	}
	var s *step
	s = h.addStep(at, fmt.Sprintf("%s bans %s, and each call is interrupted after %v", keeper.name, strings.Join(names, ", "), limit), func() {
		h.call(s, keeper, time.Hour, func(ctx context.Context, node *Node) (last error) {
			for _, name := range names {
				ctx, cancel := context.WithTimeout(ctx, limit)
				_, last = node.Revoke(ctx, RevocationRequest{Verb: VerbBan, Name: name})
				cancel()
			}
			return last
		})
	})
}

func (h *history) killHost(at time.Duration) {
	host := h.weakHost()
	end, free := h.reserveFault(at, 20*time.Second, "run", host.name)
	if !free {
		return
	}
	h.addStep(at, fmt.Sprintf("%s is killed, and starts after %v", host.name, end-at), host.kill)
	h.addAction(end, func() { h.start(host) })
}

// killBusyHost kills a host whose handlers have been busy for longer than MinPayloadEvictionAge. No other step kills
// this host.
func (h *history) killBusyHost() {
	host := h.hosts[(h.planState.first+1)%(historyHosts-2)]
	at := historyLength - 2*time.Second - h.randomDuration(15*time.Second)
	h.addStep(5*time.Second, fmt.Sprintf("the handlers of %s are busy until the end", host.name), host.handlers.stop)
	h.addAction(historyLength, host.handlers.resume)
	h.planState.until["handlers"+host.name] = historyLength
	h.addStep(at, host.name+" is killed, and starts after 1s", host.kill)
	h.addAction(at+time.Second, func() { h.start(host) })
}

// killBetweenWrites kills a host directly after a random number of further file writes.
func (h *history) killBetweenWrites(at time.Duration) {
	host, files := h.weakHost(), 1+h.rng.IntN(12)
	end, free := h.reserveFault(at, 20*time.Second, "run", host.name)
	if !free {
		return
	}
	latest := min(at+3*time.Second, end)
	h.addStep(at, fmt.Sprintf("%s is killed when it has written %d more files, or after %v, and starts after %v", host.name, files, latest-at, end-at),
		func() { host.killAfter(files) })
	h.addAction(latest, host.kill)
	h.addAction(end, func() { h.start(host) })
}

func (h *history) cutNetwork(at time.Duration) {
	hosts := []*historyHost{h.weakHost()}
	if other := h.weakHost(); other != hosts[0] {
		hosts = append(hosts, other)
	}
	end, free := h.reserveFault(at, 20*time.Second, "network", "")
	if !free {
		return
	}
	var names []string
	var group []netip.Addr
	for _, host := range hosts {
		names, group = append(names, host.name), append(group, host.addr.Addr())
	}
	h.addStep(at, fmt.Sprintf("%s cannot reach the others for %v", strings.Join(names, " and "), end-at), func() { h.c.net.Partition(group) })
	h.addAction(end, h.c.net.Heal)
}

// fillDisk leaves only a few pages free, so that a write is truncated or a later write fails.
func (h *history) fillDisk(at time.Duration) {
	host, pages := h.anyHost(), h.rng.IntN(6)
	if h.rng.IntN(2) == 0 {
		host = h.keeper()
	}
	end, free := h.reserveFault(at, 30*time.Second, "disk", host.name)
	if !free || host.disk == nil {
		return
	}
	h.addStep(at, fmt.Sprintf("the disk of %s has room for %d pages, for %v", host.name, pages, end-at), func() { host.fillDisk(pages) })
	h.addAction(end, host.clearDisk)
}

// pickClockOffset returns a random clock error. Events can expire on a clock that is hours ahead. So half of
// all histories use only tolerated errors, and there every event must run.
func (h *history) pickClockOffset() time.Duration {
	all := []time.Duration{-pki.Tolerance * 3 / 4, pki.Tolerance * 3 / 4, -49 * time.Hour, -time.Hour, 2 * time.Hour, 49 * time.Hour}
	if h.planState.punctual {
		all = all[:2]
	}
	return all[h.rng.IntN(len(all))]
}

func (h *history) setClock(at time.Duration) {
	host, wrong := h.anyHost(), h.pickClockOffset()
	if end, free := h.reserveFault(at, 30*time.Second, "clock", ""); free {
		h.addStep(at, fmt.Sprintf("the clock of %s is wrong by %v for %v", host.name, wrong, end-at), func() { host.setClock(wrong) })
		h.addAction(end, func() { host.setClock(0) })
	}
}

// setAllClocks simulates a wrong time server for all hosts.
func (h *history) setAllClocks(at time.Duration) {
	wrong := h.pickClockOffset()
	end, free := h.reserveFault(at, 30*time.Second, "clock", "")
	if !free {
		return
	}
	set := func(wrong time.Duration) func() {
		return func() {
			for _, host := range append(h.reserve[:], h.hosts...) {
				host.setClock(wrong)
			}
		}
	}
	h.addStep(at, fmt.Sprintf("all clocks are wrong by %v for %v", wrong, end-at), set(wrong))
	h.addAction(end, set(0))
}

func (h *history) stopHandlers(at time.Duration) {
	host := h.anyHost()
	if end, free := h.reserveFault(at, historyLength, "handlers", host.name); free {
		h.addStep(at, fmt.Sprintf("the handlers of %s are busy for %v", host.name, end-at), host.handlers.stop)
		h.addAction(end, host.handlers.resume)
	}
}

// joinHost starts a reserve host, whose keyring dates from the founding of the cluster, and joins it.
func (h *history) joinHost(at time.Duration) {
	if h.planState.joins == len(h.reserve) {
		return
	}
	host, by := h.reserve[h.planState.joins], h.anyHost()
	h.planState.joins++
	var s *step
	s = h.addStep(at, fmt.Sprintf("%s joins %s", host.name, by.name), func() {
		host.must(host.tryStart())
		h.call(s, host, time.Hour, func(ctx context.Context, node *Node) error {
			_, err := node.Join(ctx, []string{by.addr.String()})
			if err == nil {
				host.noteJoin()
			}
			return err
		})
	})
}

// fireInALoop simulates a script that fires events at a host more than once per second.
func (h *history) fireInALoop(at time.Duration) {
	host := h.anyHost()
	end, free := h.reserveFault(at, 30*time.Second, "script", "")
	if !free {
		return
	}
	h.addStep(at, fmt.Sprintf("a script fires at %s again and again, for %v", host.name, end-at), func() {})
	for ; at < end; at += loopPause {
		h.addAction(at, func() { h.clients.fireTwo(host) })
	}
}
