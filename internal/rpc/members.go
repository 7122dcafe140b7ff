package rpc

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"strings"
	"unicode"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/pki"
)

// Threats C25 and L12: an agent or its network process may be hacked, and programs of root read the list of members.
// So each Client checks the members in all answers. An honest agent never sends an invalid member, whatever the other
// members do. The whole call therefore fails, because a shorter list would be a wrong result.

// ErrInvalidMember is returned if an answer contains a member that no honest agent sends.
var ErrInvalidMember = errors.New("sent an invalid member")

// memberCheckInterceptor fails each call whose answer has an invalid member. agent names the agent in the error.
func memberCheckInterceptor(agent string) connect.ClientInterceptor {
	return func(next connect.ClientFunc) connect.ClientFunc {
		return func(ctx context.Context, spec connect.Spec) (connect.ClientStream, error) {
			stream, err := next(ctx, spec)
			if err != nil {
				return nil, err
			}
			return memberCheckStream{stream, agent}, nil
		}
	}
}

// memberCheckStream is the connect.ClientStream of memberCheckInterceptor.
type memberCheckStream struct {
	connect.ClientStream
	agent string
}

func (s memberCheckStream) Receive(message any) error {
	if err := s.ClientStream.Receive(message); err != nil {
		return err
	}
	var members []*secgossipv1.Member
	switch answer := message.(type) {
	case *secgossipv1.ListMembersResponse:
		members = answer.GetMembers()
	case *secgossipv1.StreamEventsResponse:
		for _, record := range answer.GetRecords() {
			members = append(members, record.GetMember().GetMembers()...)
		}
	}
	for _, member := range members {
		if err := checkMember(member); err != nil {
			return fmt.Errorf("the agent at %s %w: %w", s.agent, ErrInvalidMember, err)
		}
	}
	return nil
}

// checkMember returns an error that names the first invalid field. The error omits the field's text, because Serf's
// commands print errors on standard output. Only the name is required. checkMember accepts an unknown status and any
// number of tags, because later versions may send them.
func checkMember(m *secgossipv1.Member) error {
	name, err := pki.ParseName(m.GetName())
	if err != nil {
		return fmt.Errorf("its name: %w", err)
	}
	if m.GetAddr() != "" && !isMemberAddress(m.GetAddr()) {
		return fmt.Errorf("the address of %s: expected an IP address", name)
	}
	if m.GetPort() > math.MaxUint16 {
		return fmt.Errorf("the port of %s: must be at most %d", name, math.MaxUint16)
	}
	if strings.ContainsFunc(m.GetStatus(), unicode.IsControl) {
		return fmt.Errorf("the status of %s: must not contain control characters", name)
	}
	for tag, value := range m.GetTags() {
		if strings.ContainsFunc(tag+value, unicode.IsControl) {
			return fmt.Errorf("a tag of %s: must not contain control characters", name)
		}
	}
	return nil
}

// isMemberAddress reports whether text is an IP address. A member cannot advertise a zone. But an agent lists the
// source of a member's packets, and a link-local source has the agent's own interface as its zone.
func isMemberAddress(text string) bool {
	addr, err := netip.ParseAddr(text)
	return err == nil && addr == scalar.DropOddZone(addr)
}
