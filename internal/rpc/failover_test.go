package rpc

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"path"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
)

var (
	errRefused = connect.NewError(connect.CodeUnavailable, "refused").
			WithCause(&net.OpError{Op: "dial", Err: errors.New("connection refused")})
	errBroken   = connect.NewError(connect.CodeUnavailable, "broken")
	errNoKeeper = connect.NewError(connect.CodeFailedPrecondition, "not a keeper").WithRemote()
	errEvicted  = errors.New("evicted")
)

// stubAgent describes how an agent of a stubCluster behaves. The zero value answers all calls at once.
type stubAgent struct {
	delay                time.Duration    // before each answer
	failures             map[string]error // by procedure; the key "" matches all procedures
	isKeeper, isStopping bool
	isIsolated           bool
	isStreamIdle         bool   // StreamEvents sends nothing
	evicts               string // node whose eviction the client learns from this agent
}

// stubCluster is a Failover over agents with the names a, b, c and so on, which need no network.
type stubCluster struct {
	*Failover

	mu      sync.Mutex
	agents  map[string]stubAgent
	evicted string
	calls   []string // "NODE PROCEDURE" for all calls except probes
	skipped []string
}

func withStubs(t *testing.T, stubs []stubAgent, test func(t *testing.T, c *stubCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &stubCluster{agents: make(map[string]stubAgent)}
		var agents []Agent
		for i, stub := range stubs {
			node := string(rune('a' + i))
			c.agents[node] = stub
			client := NewClient(new(tls.Config), node+":1", nil)
			transport := stubCall{cluster: c, node: node}
			client.startCall = transport.NewClientStream
			client.AgentServiceClient = secgossipv1connect.NewAgentServiceClient(connect.NewClient(transport))
			pipe, _ := net.Pipe()
			client.connections.openConns[&connection{pipe, &client.connections}] = struct{}{}
			verify := func() (string, error) { return c.verify(node) }
			agents = append(agents, Agent{Label: node, Client: client, Verify: verify})
		}
		c.Failover = NewFailover(agents)
		c.OnSkip = func(agent string, _ error) { c.skipped = append(c.skipped, agent) }
		defer c.Close()
		test(t, c)
	})
}

func (c *stubCluster) verify(node string) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.evicted == node {
		return node, errEvicted
	}
	return node, nil
}

func (c *stubCluster) replace(node string, stub stubAgent) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.agents[node] = stub
}

// expectCalls checks the calls since the previous check.
func (c *stubCluster) expectCalls(t *testing.T, want ...string) {
	t.Helper()
	if !slices.Equal(c.calls, want) {
		t.Errorf("got the calls %q, want %q", c.calls, want)
	}
	c.calls = nil
}

// stubCall is the transport to one agent, and also a call on that transport.
type stubCall struct {
	connect.ClientStream
	cluster         *stubCluster
	ctx             context.Context
	node, procedure string
}

func (s stubCall) NewClientStream(ctx context.Context, spec connect.Spec) (connect.ClientStream, error) {
	s.ctx, s.procedure = ctx, path.Base(spec.Procedure)
	return s, nil
}

func (stubCall) Send(any) error   { return nil }
func (stubCall) CloseSend() error { return nil }
func (stubCall) Close() error     { return nil }

func (s stubCall) Receive(response any) error {
	c := s.cluster
	c.mu.Lock()
	stub := c.agents[s.node]
	if s.procedure != "FetchTrust" {
		c.calls = append(c.calls, s.node+" "+s.procedure)
	}
	c.mu.Unlock()
	if stub.isStreamIdle && s.procedure == "StreamEvents" {
		stub.delay = time.Hour
	}
	select {
	case <-time.After(stub.delay):
	case <-s.ctx.Done():
		return connect.NewError(connect.CodeDeadlineExceeded, "timeout").WithCause(s.ctx.Err())
	}
	if err := errors.Join(stub.failures[""], stub.failures[s.procedure]); err != nil {
		return err
	}
	if trust, ok := response.(*secgossipv1.FetchTrustResponse); ok {
		proto.Merge(trust, &secgossipv1.FetchTrustResponse{Stopping: stub.isStopping, Isolated: stub.isIsolated})
		if stub.isKeeper {
			trust.Keepers = map[string]string{s.node: "192.0.2.1"}
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if stub.evicts != "" {
			c.evicted = stub.evicts
		}
	}
	return nil
}

func failing(procedure string, err error) stubAgent {
	return stubAgent{failures: map[string]error{procedure: err}}
}

func (c *stubCluster) fireEvent(ctx context.Context) error {
	_, err := c.FireEvent(ctx, new(secgossipv1.FireEventRequest))
	return err
}

func TestCallGoesToTheFirstAgentThatAnswers(t *testing.T) {
	for name, test := range map[string]struct {
		first, second stubAgent
		timeout       time.Duration
		want          string
		took          time.Duration
	}{
		"both answer":       {timeout: time.Minute, want: "a"},
		"first is slower":   {stubAgent{delay: time.Second}, stubAgent{}, time.Minute, "a", 2 * time.Second},
		"first refuses":     {failing("", errRefused), stubAgent{}, time.Minute, "b", 0},
		"first stops":       {stubAgent{isStopping: true}, stubAgent{}, time.Minute, "b", 0},
		"first is isolated": {stubAgent{isIsolated: true}, stubAgent{}, time.Minute, "b", 0},
		"last survivor":     {stubAgent{delay: time.Hour}, stubAgent{isIsolated: true}, time.Minute, "b", probeWait},
		"first is silent":   {stubAgent{delay: time.Hour}, stubAgent{}, time.Minute, "b", probeWait},
		"second is silent":  {stubAgent{}, stubAgent{delay: time.Hour}, time.Minute, "a", probeWait},
		"timeout is short":  {stubAgent{delay: time.Hour}, stubAgent{}, time.Second, "b", time.Second / 2},
		"only a slow agent": {
			failing("", errRefused), stubAgent{delay: 3010 * time.Millisecond},
			time.Minute, "b", 6020 * time.Millisecond,
		},
		"only slow agents": {
			stubAgent{delay: time.Hour}, stubAgent{delay: 2001 * time.Millisecond},
			time.Minute, "b", 4002 * time.Millisecond,
		},
	} {
		withStubs(t, []stubAgent{test.first, test.second}, func(t *testing.T, c *stubCluster) {
			ctx, cancel := context.WithTimeout(t.Context(), test.timeout)
			defer cancel()
			begun := time.Now()
			if err := c.fireEvent(ctx); err != nil || time.Since(begun) != test.took {
				t.Errorf("%s: got %v after %v, want success after %v", name, err, time.Since(begun), test.took)
			}
			c.expectCalls(t, test.want+" FireEvent")
			if isReported := slices.Equal(c.skipped, []string{"a"}); isReported != (test.want == "b") {
				t.Errorf("%s: the call went to %s, and %q were reported as skipped", name, test.want, c.skipped)
			}
		})
	}
}

func TestCallFailsWithTheErrorOfTheFirstAgentIfNoneAnswers(t *testing.T) {
	withStubs(t, []stubAgent{failing("", errRefused), {delay: time.Hour}}, func(t *testing.T, c *stubCluster) {
		for range 2 {
			if err := c.fireEvent(t.Context()); !errors.Is(err, errRefused) || !errors.Is(err, ErrNoAgent) {
				t.Errorf("got %v, want %v and %v", err, errRefused, ErrNoAgent)
			}
		}
		c.expectCalls(t)
		if want := []string{"a", "b"}; !slices.Equal(c.skipped, want) {
			t.Errorf("%q were reported as skipped, want %q", c.skipped, want)
		}
	})
}

func TestCanceledCallBlamesNoAgent(t *testing.T) {
	withStubs(t, []stubAgent{{delay: time.Second}, {}}, func(t *testing.T, c *stubCluster) {
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second/2, cancel)
		if err := c.fireEvent(ctx); !errors.Is(err, context.Canceled) || len(c.skipped) > 0 {
			t.Errorf("got %v and the skipped agents %q, want only %v", err, c.skipped, context.Canceled)
		}
	})
}

func TestOnlyReadsAndUnsentCallsAreRepeated(t *testing.T) {
	withStubs(t, make([]stubAgent, 2), func(t *testing.T, c *stubCluster) {
		failFirstAgent := func(err error) {
			c.replace("a", stubAgent{})
			c.noteFailure(c.current)
			_ = c.fireEvent(t.Context())
			c.expectCalls(t, "a FireEvent")
			c.replace("a", failing("", err))
		}
		failFirstAgent(errBroken)
		_, _ = c.ListMembers(t.Context(), new(secgossipv1.ListMembersRequest))
		c.expectCalls(t, "a ListMembers", "b ListMembers")

		failFirstAgent(errBroken)
		_, _ = c.Invite(t.Context(), new(secgossipv1.InviteRequest))
		c.expectCalls(t, "a Invite")

		failFirstAgent(errRefused)
		_, _ = c.Invite(t.Context(), new(secgossipv1.InviteRequest))
		c.expectCalls(t, "a Invite", "b Invite")

		failFirstAgent(errBroken)
		c.replace("a", failing("AskQuery", errRefused))
		ctx := WithOneAgent(t.Context())
		_, _ = c.PrepareQuery(ctx, new(secgossipv1.PrepareQueryRequest))
		c.replace("a", failing("", errRefused))
		_ = c.fireEvent(t.Context())
		query, _ := c.AskQuery(ctx, new(secgossipv1.AskQueryRequest))
		_, _ = query.Receive()
		c.expectCalls(t, "a PrepareQuery", "a FireEvent", "b FireEvent", "a AskQuery")
	})
}

func TestCallsForOneHostGoOnlyToTheFirstAgent(t *testing.T) {
	withStubs(t, []stubAgent{failing("", errRefused), {}}, func(t *testing.T, c *stubCluster) {
		ctx := t.Context()
		_ = c.fireEvent(ctx)
		_, _ = c.GetInfo(ctx, new(secgossipv1.GetInfoRequest))
		c.CanInspectAnyHost = true
		_, _ = c.GetInfo(ctx, new(secgossipv1.GetInfoRequest))
		_, _ = c.Leave(ctx, new(secgossipv1.LeaveRequest))
		_, _ = c.UpdateTags(ctx, new(secgossipv1.UpdateTagsRequest))
		_, _ = c.Join(ctx, new(secgossipv1.JoinRequest))
		_, _ = c.Reload(ctx, new(secgossipv1.ReloadRequest))
		c.expectCalls(t, "b FireEvent", "a GetInfo", "b GetInfo", "a Leave", "a UpdateTags", "a Join", "a Reload")
	})
}

func TestCallForAKeeperSkipsOtherAgentsUntilAKeeperDecides(t *testing.T) {
	errBanned := connect.NewError(connect.CodeFailedPrecondition, "banned").WithRemote()
	keeper := failing("Invite", errBanned)
	keeper.isKeeper = true
	withStubs(t, []stubAgent{failing("Invite", errNoKeeper), keeper, {}}, func(t *testing.T, c *stubCluster) {
		if _, err := c.Invite(t.Context(), new(secgossipv1.InviteRequest)); !errors.Is(err, errBanned) {
			t.Errorf("got %v, want %v", err, errBanned)
		}
		c.expectCalls(t, "a Invite", "b Invite")
	})
	withoutKeeper := []stubAgent{failing("", errRefused), failing("Invite", errNoKeeper)}
	withStubs(t, withoutKeeper, func(t *testing.T, c *stubCluster) {
		if _, err := c.Invite(t.Context(), new(secgossipv1.InviteRequest)); !errors.Is(err, errNoKeeper) {
			t.Errorf("got %v, want %v", err, errNoKeeper)
		}
	})
}

// Threat K19: the first agent is evicted, hides that, and answers faster than the other agent.
func TestEvictedFirstAgentReceivesNoCall(t *testing.T) {
	withStubs(t, []stubAgent{{}, {delay: time.Second, evicts: "a"}}, func(t *testing.T, c *stubCluster) {
		_ = c.fireEvent(t.Context())
		c.expectCalls(t, "b FireEvent")
	})
}

// Threat K19: the agent of a long-running program is evicted, and hides that.
func TestOpenClientLeavesAnEvictedAgent(t *testing.T) {
	withStubs(t, make([]stubAgent, 2), func(t *testing.T, c *stubCluster) {
		_ = c.fireEvent(t.Context())
		c.replace("b", stubAgent{evicts: "a", delay: time.Second})
		for _, pause := range []time.Duration{probeInterval + time.Second, 2 * time.Second} {
			time.Sleep(pause)
			_ = c.fireEvent(t.Context())
		}
		c.expectCalls(t, "a FireEvent", "a FireEvent", "b FireEvent")
	})
}

func TestOpenClientLeavesAnIsolatedAgent(t *testing.T) {
	withStubs(t, make([]stubAgent, 2), func(t *testing.T, c *stubCluster) {
		_ = c.fireEvent(t.Context())
		c.replace("a", stubAgent{isIsolated: true, delay: time.Second})
		time.Sleep(probeInterval + time.Second)
		_ = c.fireEvent(t.Context())
		c.expectCalls(t, "a FireEvent", "b FireEvent")
	})
}

func TestEventStreamLeavesItsAgentOnlyForABetterAgent(t *testing.T) {
	isolated := stubAgent{isIsolated: true}
	for name, test := range map[string]struct {
		a, b stubAgent
		want error
	}{
		"healthy":       {},
		"isolated":      {a: isolated, want: errIsolated},
		"evicted":       {b: stubAgent{evicts: "a"}, want: errEvicted},
		"both isolated": {a: isolated, b: isolated},
		"other is off":  {a: isolated, b: failing("", errRefused)},
	} {
		withStubs(t, make([]stubAgent, 2), func(t *testing.T, c *stubCluster) {
			ctx, cancel := context.WithTimeout(t.Context(), probeInterval+3*streamCheckInterval)
			defer cancel()
			stream, err := c.StreamEvents(ctx, new(secgossipv1.StreamEventsRequest))
			if err != nil {
				t.Fatal(err)
			}
			defer stream.Close()
			if _, err := stream.Receive(); err != nil {
				t.Fatal(err)
			}
			c.replace("b", test.b)
			test.a.isStreamIdle = true
			c.replace("a", test.a)
			_, err = stream.Receive()
			want := cmp.Or(test.want, context.DeadlineExceeded)
			if !errors.Is(err, want) || errors.Is(err, ErrAgentLeft) != (test.want != nil) {
				t.Errorf("%s: got %v, want %v", name, err, want)
			}
		})
	}
}

// Threat K19: a stolen keeper confirms its own eviction, and drops it.
func TestEvictionAvoidsTheAgentOfTheEvictedNode(t *testing.T) {
	withStubs(t, make([]stubAgent, 2), func(t *testing.T, c *stubCluster) {
		eviction := &secgossipv1.RevokeNameRequest{Verb: "evict", Name: "a"}
		_, _ = c.RevokeName(t.Context(), eviction)
		c.expectCalls(t, "b RevokeName")
	})
}

// Threat K19: the connection to the first agent is older than its eviction.
func TestCallForOneHostRefusesAnEvictedAgent(t *testing.T) {
	withStubs(t, []stubAgent{{}, {evicts: "a"}}, func(t *testing.T, c *stubCluster) {
		_ = c.fireEvent(t.Context())
		if _, err := c.GetInfo(t.Context(), new(secgossipv1.GetInfoRequest)); !errors.Is(err, errEvicted) {
			t.Errorf("got %v, want %v", err, errEvicted)
		}
		c.expectCalls(t, "b FireEvent")
	})
}

func TestValueThatAKeeperCannotStoreGoesToTheNextAgent(t *testing.T) {
	errFull := connect.NewError(connect.CodeFailedPrecondition, "no space left on device").WithRemote()
	stubs := []stubAgent{{isKeeper: true, failures: map[string]error{"SetValue": errFull}}, {isKeeper: true}}
	withStubs(t, stubs, func(t *testing.T, c *stubCluster) {
		_, err := c.SetValue(t.Context(), new(secgossipv1.SetValueRequest))
		if want := []string{"a SetValue", "b SetValue"}; err != nil || !slices.Equal(c.calls, want) {
			t.Errorf("got the calls %q and %v, want %q and no error", c.calls, err, want)
		}
	})
}
