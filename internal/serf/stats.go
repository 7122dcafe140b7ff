package serf

import (
	"context"
	"maps"
	"strings"

	"github.com/hashicorp/serf/coordinate"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/rpc"
)

// serfStats lists the statistics in the "serf" section of Serf's output.
var serfStats = strings.Fields("members failed left health_score member_time event_time query_time " +
	"intent_queue event_queue query_queue encrypted coordinate_resets")

// Stats returns the agent's statistics, in Serf's sections.
func (a Agent) Stats(ctx context.Context) (map[string]map[string]string, error) {
	answer, err := rpc.CallWithTimeout(ctx, a.timeout, a.client.GetInfo, new(secgossipv1.GetInfoRequest))
	if err != nil {
		return nil, err
	}
	sectionOf := func(section string) map[string]string { return answer.GetSections()[section].GetValues() }
	stats := map[string]map[string]string{
		"agent":          {"name": sectionOf("agent")["name"]},
		"runtime":        maps.Clone(sectionOf("runtime")),
		"serf":           {},
		"tags":           maps.Clone(sectionOf("tags")),
		"event_handlers": {},
	}
	for _, name := range serfStats {
		if value, ok := sectionOf("gossip")[name]; ok { // agents of release 0.1 lack some statistics
			stats["serf"][name] = value
		}
	}
	for handler := range sectionOf("event_handlers") {
		_, spec, _ := strings.Cut(handler, " ") // skip the handler number
		filters, program, _ := strings.Cut(spec, "=")
		for filter := range strings.SplitSeq(filters, ",") {
			if !strings.Contains(filter, ":") {
				filter += ":"
			}
			stats["event_handlers"][filter] = program
		}
	}
	return stats, nil
}

// Coordinate returns the network coordinate of a node, or nil if the agent has none.
func (a Agent) Coordinate(ctx context.Context, node string) (*coordinate.Coordinate, error) {
	answer, err := rpc.CallWithTimeout(ctx, a.timeout, a.client.EstimateRoundTrip,
		&secgossipv1.EstimateRoundTripRequest{From: node, To: node})
	if isNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	from := answer.GetFromCoordinate()
	return &coordinate.Coordinate{Vec: from.GetVector(), Error: from.GetError(), Height: from.GetHeight()}, nil
}
