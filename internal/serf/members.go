//lint:file-ignore ST1005 Scripts and clients know these texts from Serf.

package serf

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"regexp"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

// Member is a member of the cluster.
type Member struct {
	Name   string
	Addr   []byte // 4 bytes of IPv4, or 16 of IPv6
	Port   uint16
	Tags   map[string]string
	Status string // alive, leaving, left or failed

	// Versions of the protocols below and of Serf itself.
	ProtocolMin, ProtocolMax, ProtocolCur uint8
	DelegateMin, DelegateMax, DelegateCur uint8
}

// Filter chooses members by expressions. An empty one of a name or status fits all.
type Filter struct {
	Tags         map[string]string
	Status, Name string
}

// ErrExpression says that an expression of a filter does not compile.
var ErrExpression = errors.New("Failed to compile regex")

// Members lists the members of the cluster.
func (a Agent) Members(ctx context.Context) ([]Member, error) {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	answer, err := a.client.ListMembers(ctx, new(secgossipv1.ListMembersRequest))
	return membersOf(answer.GetMembers()), err
}

// Choose returns the members that a filter fits.
func (f Filter) Choose(members []Member) ([]Member, error) {
	name, badName := compileWhole(f.Name)
	status, badStatus := compileWhole(f.Status)
	tags := make(map[string]*regexp.Regexp)
	err := errors.Join(badName, badStatus)
	for tag, expression := range f.Tags {
		var bad error
		tags[tag], bad = compileWhole(expression)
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
			if !expression.MatchString(m.Tags[tag]) { // one that is missing is empty
				continue next
			}
		}
		chosen = append(chosen, m)
	}
	return chosen, nil
}

// compileWhole compiles an expression as Serf does: of a|b only a begins a text, and b ends one.
func compileWhole(expression string) (*regexp.Regexp, error) {
	compiled, err := regexp.Compile("^" + expression + "$")
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrExpression, err)
	}
	return compiled, nil
}

func membersOf(members []*secgossipv1.Member) []Member {
	all := make([]Member, 0, len(members))
	for _, m := range members {
		addr, _ := netip.ParseAddr(m.GetAddr()) // an agent has checked it
		tags := m.GetTags()
		if tags == nil {
			tags = make(map[string]string)
		}
		all = append(all, Member{
			Name: m.GetName(), Addr: addr.AsSlice(), Port: uint16(m.GetPort()), Tags: tags, Status: statusOf(m.GetStatus()),
			ProtocolMin: 1, ProtocolMax: 5, ProtocolCur: 2, DelegateMin: 2, DelegateMax: 5, DelegateCur: 5,
		})
	}
	return all
}

// statusOf returns the status that a member has in Serf.
func statusOf(status string) string {
	switch status {
	case "suspect":
		return "alive"
	case "evicted":
		return "failed"
	}
	return status
}
