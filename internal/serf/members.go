//lint:file-ignore ST1005 Scripts and clients know these texts from Serf.

package serf

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"regexp"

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

// Filter selects members with regular expressions. An empty Name or Status matches all members.
type Filter struct {
	Tags         map[string]string
	Status, Name string
}

// ErrExpression is returned if a regular expression in a filter is invalid.
var ErrExpression = errors.New("Failed to compile regex")

// Members lists the members of the cluster.
func (a Agent) Members(ctx context.Context) ([]Member, error) {
	answer, err := rpc.CallWithTimeout(ctx, a.timeout, a.client.ListMembers, new(secgossipv1.ListMembersRequest))
	return toSerfMembers(answer.GetMembers()), err
}

// Choose returns the members that match the filter.
func (f Filter) Choose(members []Member) ([]Member, error) {
	name, badName := compileAnchored(f.Name)
	status, badStatus := compileAnchored(f.Status)
	tags := make(map[string]*regexp.Regexp)
	err := errors.Join(badName, badStatus)
	for tag, expression := range f.Tags {
		var bad error
		tags[tag], bad = compileAnchored(expression)
		err = errors.Join(err, bad)
	}
	if err != nil {
		return nil, err
	}
	chosen := []Member{}
next:
	for _, m := range members {
		if f.Name != "" && !name.MatchString(m.Name) || f.Status != "" && !status.MatchString(m.Status) {
			continue
		}
		for tag, expression := range tags {
			if !expression.MatchString(m.Tags[tag]) { // a missing tag counts as empty
				continue next
			}
		}
		chosen = append(chosen, m)
	}
	return chosen, nil
}

// compileAnchored anchors an expression in the same way as Serf, without a group. "a|b" therefore becomes "^a|b$".
func compileAnchored(expression string) (*regexp.Regexp, error) {
	compiled, err := regexp.Compile("^" + expression + "$")
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrExpression, err)
	}
	return compiled, nil
}

func toSerfMembers(members []*secgossipv1.Member) []Member {
	all := make([]Member, 0, len(members))
	for _, m := range members {
		addr, _ := netip.ParseAddr(m.GetAddr()) // the agent has validated the address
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
