package service

import (
	"context"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

// ProbeMembers asks other members to test whether they can reach this node. It fails while another call is in progress.
func (s *service) ProbeMembers(
	ctx context.Context, _ *secgossipv1.ProbeMembersRequest,
) (*secgossipv1.ProbeMembersResponse, error) {
	if !s.probeMu.TryLock() {
		return nil, connect.NewError(connect.CodeResourceExhausted,
			"another probe is running; try again in a few seconds")
	}
	defer s.probeMu.Unlock()
	out := new(secgossipv1.ProbeMembersResponse)
	for _, p := range s.Node.Probes(ctx) {
		m := &secgossipv1.MemberProbe{Node: p.Node, Ways: p.Ways}
		if p.Err != nil {
			m.Problem = p.Err.Error()
		}
		if p.From.IsValid() {
			m.SeenFrom = p.From.String()
		}
		for _, e := range p.Endpoints {
			m.Endpoints = append(m.Endpoints,
				&secgossipv1.ProbedEndpoint{Endpoint: e.At.String(), Short: e.Short, Full: e.Full, Stream: e.Stream})
		}
		out.Probes = append(out.Probes, m)
	}
	return out, nil
}
