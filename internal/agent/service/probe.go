package service

import (
	"cmp"
	"context"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/secgossip"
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

// EstimateRoundTrip estimates the round-trip time between two nodes from their coordinates.
func (s *service) EstimateRoundTrip(
	_ context.Context, req *secgossipv1.EstimateRoundTripRequest,
) (*secgossipv1.EstimateRoundTripResponse, error) {
	out := &secgossipv1.EstimateRoundTripResponse{From: req.GetFrom(), To: cmp.Or(req.GetTo(), s.Node.Name())}
	from, err := s.Node.Coordinate(out.From)
	if err != nil {
		return nil, connect.NewError(connect.CodeNotFound, err.Error())
	}
	to, err := s.Node.Coordinate(out.To)
	if err != nil {
		return nil, connect.NewError(connect.CodeNotFound, err.Error())
	}
	out.RttS = from.DistanceTo(to).Seconds()
	out.FromCoordinate, out.ToCoordinate = coordinateMessage(from), coordinateMessage(to)
	return out, nil
}

func coordinateMessage(c *secgossip.Coordinate) *secgossipv1.Coordinate {
	return &secgossipv1.Coordinate{Vector: c.Vec, Height: c.Height, Error: c.Error}
}
