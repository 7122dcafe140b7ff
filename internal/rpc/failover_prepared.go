package rpc

import (
	"io"
	"time"

	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

// This file answers PrepareEvent and PrepareQuery from the answer to a probe, which saves a round trip.

// findProbedAnswer returns the answer to the call if a probe has brought it since the call began, or else nil. An
// earlier answer may have an outdated Lamport time.
func (c *routedCall) findProbedAnswer(begun time.Time) proto.Message {
	c.failover.mu.Lock()
	defer c.failover.mu.Unlock()
	if c.agent.answeredAt.Before(begun) {
		return nil
	}
	switch trust := c.agent.trust; c.request.(type) {
	case *secgossipv1.PrepareEventRequest:
		if trust.GetEvent() != nil {
			return trust.GetEvent()
		}
	case *secgossipv1.PrepareQueryRequest:
		if trust.GetQuery() != nil {
			return trust.GetQuery()
		}
	}
	return nil
}

// receiveProbedAnswer copies c.probed into response. The next call returns io.EOF, as at the end of a stream.
func (c *routedCall) receiveProbedAnswer(response any) error {
	if c.hasAnswer {
		return io.EOF
	}
	c.hasAnswer = true
	proto.Merge(response.(proto.Message), c.probed)
	return nil
}
