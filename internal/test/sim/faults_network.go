//go:build linux

package sim

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// applyNetworkRules opens and blocks the paths between hosts.
func (w *world) applyNetworkRules() {
	for _, from := range w.hosts {
		for _, to := range w.hosts {
			switch {
			case from == to:
			case from.isOff || to.isOff || from.isCutOff || to.isCutOff || to.deafTo == from,
				w.traits.hasStrictNAT && from.IsBehindNAT && to.IsBehindNAT:
				w.network.Internet.Block(from.Addr, to.Addr)
			default:
				w.network.Internet.Unblock(from.Addr, to.Addr)
				if from.lacksUDP || to.lacksUDP {
					w.network.Internet.BlockUDP(from.Addr, to.Addr)
				}
			}
		}
	}
}

// changeNetwork sets a field of a host for the duration of a trouble.
func changeNetwork[T any](s *step, h *host, field *T, value T, t trouble, description string) {
	s.injectFault(h, networkGroup, func() {
		usual := *field
		*field = value
		s.applyNetworkRules()
		s.holdTrouble(t, h, description)
		*field = usual
		s.applyNetworkRules()
	})
}

func (s *step) isolateHost() {
	h := s.pickHost()
	changeNetwork(s, h, &h.isCutOff, true, isolated, "no network")
}

// cutOffDuring disconnects a host until f returns.
func (s *step) cutOffDuring(h *host, f func()) {
	defer s.beginPeriod(isolated, h).endPeriod()
	h.isCutOff = true
	s.applyNetworkRules()
	f()
	h.isCutOff = false
	s.applyNetworkRules()
}

func (s *step) blockOneWay() {
	h := s.pickHost()
	from := pick(s, s.membersWhere(func(other *host) bool { return other != h })...)
	changeNetwork(s, h, &h.deafTo, from, impaired, "nothing arrives from "+from.name)
}

func (s *step) blockUDP() {
	h := s.pickHost()
	changeNetwork(s, h, &h.lacksUDP, true, impaired, "no UDP")
}

// The faults of the whole network count as faults of the first host.

func (s *step) splitNetwork() {
	s.injectFault(s.hosts[0], "split", func() {
		var group []netip.Addr
		var names []string
		for _, i := range s.Perm(len(s.members))[:(len(s.members)+1)/2] {
			group, names = append(group, s.members[i].Addr), append(names, s.members[i].name)
		}
		s.holdPeriod(s.beginSplit(group...), false, fmt.Sprint(names, ": a split from the other hosts"))
		s.network.Internet.Heal()
	})
}

// beginSplit separates a group from the other hosts.
func (w *world) beginSplit(group ...netip.Addr) *period {
	w.network.Internet.Partition(group)
	p := w.beginPeriod(impaired, nil)
	p.isOnPath = func(a, b *host) bool { return slices.Contains(group, a.Addr) != slices.Contains(group, b.Addr) }
	return p
}

func (s *step) losePackets() {
	s.injectFault(s.hosts[0], "loss", func() {
		rate := pick(s, 0.1, 0.3, 0.6)
		s.network.Internet.SetLossRate(rate)
		s.network.Internet.SetDuplicateRate(0.1)
		s.holdTrouble(impaired, nil, fmt.Sprintf("%.0f %% of the datagrams are lost", 100*rate))
		s.network.Internet.SetLossRate(s.traits.lossRate)
		s.network.Internet.SetDuplicateRate(0)
	})
}

// delayClients gives all clients a round trip of up to 300 ms. That excuses no command.
func (s *step) delayClients() {
	s.injectFault(s.hosts[0], "client delay", func() {
		delay, d := pick[time.Duration](s, 10, 50, 150)*time.Millisecond, s.pickDuration()
		s.sayf("FAULT for %v on all clients: a delay of %v", d, delay)
		s.network.Clients.SetDelay(delay*4/5, delay)
		s.holdFault(d, false)
		s.network.Clients.SetDelay(0, 0)
	})
}

// loseRandomAnswers loses the answers of an agent from a random moment of a command on.
func (s *step) loseRandomAnswers() {
	h := pick(s, s.members[0], s.pickAgent())
	s.injectFault(h, "answers", func() {
		s.users.Go(pick(s, s.rollBackRandomly, s.fireRandomEvent, s.setRandomValue))
		time.Sleep(s.upTo(pick(s, 5*time.Millisecond, 50*time.Millisecond, 2*time.Second)))
		s.loseAnswers(h, s.upTo(8*time.Second), s.admin, cmp.Or(s.ci, s.admin))
	})
}

// loseAnswers drops all data from a host to some clients for d, and then resets their connections.
func (s *step) loseAnswers(h *host, d time.Duration, clients ...*client) {
	s.sayf("FAULT for %v on %s: its answers to clients are lost", d, h.name)
	defer s.beginPeriod(lostAnswers, h).endPeriod()
	for _, c := range clients {
		s.network.Clients.Block(h.Addr, c.Addr)
	}
	time.Sleep(d)
	for _, c := range clients {
		s.network.Clients.CutStreams(h.Addr, c.Addr)
		s.network.Clients.Unblock(h.Addr, c.Addr)
	}
}
