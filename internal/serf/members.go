package serf

import (
	"context"
	"net/netip"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/secgossip"
)

// Member is a member of the cluster.
type Member struct {
	Name   string
	Addr   []byte // 4 bytes for IPv4, or 16 bytes for IPv6
	Port   uint16
	Tags   map[string]string
	Status string // alive, leaving, left or failed

	// Protocol versions of memberlist (Protocol) and of Serf (Delegate).
	ProtocolMin, ProtocolMax, ProtocolCur uint8
	DelegateMin, DelegateMax, DelegateCur uint8
}

// Members lists the members of the cluster.
func (a Agent) Members(ctx context.Context) ([]Member, error) {
	answer, err := rpc.CallWithTimeout(ctx, a.timeout, a.client.ListMembers, new(secgossipv1.ListMembersRequest))
	return toSerfMembers(answer.GetMembers()), err
}

func toSerfMembers(members []*secgossipv1.Member) []Member {
	all := make([]Member, 0, len(members))
	for _, m := range members {
		addr, _ := netip.ParseAddr(m.GetAddr()) // package rpc has checked the address
		tags := m.GetTags()
		if tags == nil {
			tags = make(map[string]string)
		}
		all = append(all, Member{
			Name: m.GetName(), Addr: addr.AsSlice(), Port: uint16(m.GetPort()),
			Tags: tags, Status: toSerfStatus(m.GetStatus()),
			ProtocolMin: 1, ProtocolMax: 5, ProtocolCur: 2, DelegateMin: 2, DelegateMax: 5, DelegateCur: 5,
		})
	}
	return all
}

// toSerfStatus converts a member status to the closest status in Serf.
func toSerfStatus(status string) string {
	switch secgossip.Status(status) {
	case secgossip.StatusSuspect:
		return string(secgossip.StatusAlive)
	case secgossip.StatusEvicted:
		return string(secgossip.StatusFailed)
	}
	return status
}
