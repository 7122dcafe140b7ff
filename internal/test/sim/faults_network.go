//go:build linux

package sim

import (
	"fmt"
	"net/netip"
)

// applyNetworkRules opens and blocks the paths between hosts.
func (w *world) applyNetworkRules() {
	for _, from := range w.hosts {
		for _, to := range w.hosts {
			switch {
			case from == to:
			case from.isOff || to.isOff || from.isCutOff || to.isCutOff || to.deafTo == from:
				w.network.Internet.Block(from.Addr, to.Addr)
			default:
				if w.network.Internet.Unblock(from.Addr, to.Addr); from.lacksUDP || to.lacksUDP {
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
		s.network.Internet.Partition(group)
		s.holdTrouble(impaired, nil, fmt.Sprint(names, " are split from the other hosts"))
		s.network.Internet.Heal()
	})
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
