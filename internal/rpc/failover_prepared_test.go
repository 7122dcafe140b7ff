package rpc

import (
	"context"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
)

// preparingCall is a stubCall whose probes bring the Lamport times 7 and 8.
type preparingCall struct{ stubCall }

func (p preparingCall) NewClientStream(ctx context.Context, spec connect.Spec) (connect.ClientStream, error) {
	call, err := p.stubCall.NewClientStream(ctx, spec)
	return preparingCall{call.(stubCall)}, err
}

func (p preparingCall) Receive(response any) error {
	if trust, ok := response.(*secgossipv1.FetchTrustResponse); ok {
		trust.Event = &secgossipv1.PrepareEventResponse{Ltime: 7}
		trust.Query = &secgossipv1.PrepareQueryResponse{Ltime: 8}
	}
	return p.stubCall.Receive(response)
}

func TestProbeBringsOnlyFreshLamportTimes(t *testing.T) {
	for procedure, want := range map[string]uint64{"PrepareEvent": 7, "PrepareQuery": 8} {
		withStubs(t, []stubAgent{{delay: time.Second}, {}}, func(t *testing.T, c *stubCluster) {
			transport := preparingCall{stubCall{cluster: c, node: "a"}}
			c.Agents()[0].Client.AgentServiceClient = secgossipv1connect.NewAgentServiceClient(
				connect.NewClient(transport))
			prepare := func() uint64 {
				if procedure == "PrepareEvent" {
					return must(c.PrepareEvent(t.Context(), new(secgossipv1.PrepareEventRequest))).GetLtime()
				}
				return must(c.PrepareQuery(t.Context(), new(secgossipv1.PrepareQueryRequest))).GetLtime()
			}
			if got := prepare(); got != want {
				t.Errorf("the first %s has the time %d, expected %d from the probe", procedure, got, want)
			}
			c.expectCalls(t)
			time.Sleep(time.Millisecond)
			prepare()
			c.expectCalls(t, "a "+procedure)
		})
	}
}

func TestCallIsSentIfTheProbeLacksItsAnswer(t *testing.T) {
	withStubs(t, make([]stubAgent, 2), func(t *testing.T, c *stubCluster) {
		must(c.PrepareEvent(t.Context(), new(secgossipv1.PrepareEventRequest)))
		c.expectCalls(t, "a PrepareEvent")
	})
}
