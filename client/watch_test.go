package client_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/internal/rpc"
)

// streamingAgent sends an event in each stream, and then ends the stream with the next of its errors.
type streamingAgent struct {
	secgossipv1connect.UnimplementedAgentServiceHandler
	ends    []error
	streams atomic.Int32
}

func (a *streamingAgent) StreamEvents(_ context.Context, req *secgossipv1.StreamEventsRequest,
	stream secgossipv1connect.AgentServiceStreamEventsServerStream,
) error {
	index := a.streams.Add(1) - 1
	event := &secgossipv1.UserEvent{Name: strings.Join(req.GetFilters(), " ")}
	batch := &secgossipv1.StreamEventsResponse{
		Records: []*secgossipv1.EventRecord{{Kind: &secgossipv1.EventRecord_User{User: event}}},
	}
	if index == 1 {
		batch.Dropped = 7
	}
	if err := errors.Join(stream.Send(new(secgossipv1.StreamEventsResponse)), stream.Send(batch)); err != nil {
		return err
	}
	return a.ends[index]
}

func TestWatchEventsReportsEachGapAndEndsForAMissingGrant(t *testing.T) {
	c := newCluster(t)
	server := &streamingAgent{ends: []error{
		nil,
		connect.NewError(connect.CodeUnauthenticated, "expired"),
		connect.NewError(connect.CodePermissionDenied, "no grant"),
	}}
	agent, err := client.Open(c.client, c.serveAsMember(rpc.Handler(server, slog.New(slog.DiscardHandler))))
	c.check(err)
	defer agent.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	var got []string
	for record, err := range agent.WatchEvents(ctx, "user:a", "epoch") {
		if err != nil {
			got = append(got, rpc.ErrorText(err))
		} else {
			got = append(got, record.GetUser().GetName())
		}
	}
	want := []string{
		"user:a epoch", "the agent closed the connection before further events arrived",
		"7 records were lost because they were not read in time", "user:a epoch", "expired",
		"user:a epoch", "no grant",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWatchEventsEndsForAnInvalidFilterAndForClose(t *testing.T) {
	agent := openClient(t, startAgent(t))
	watch := func(filter string) (all []error) {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		for _, err := range agent.WatchEvents(ctx, filter) {
			all = append(all, err)
		}
		return all
	}
	for _, filter := range []string{"deploy", "set:motd", "user:\xff", strings.Repeat("x", 100<<10)} {
		if got := watch(filter); len(got) != 1 || connect.CodeOf(got[0]) != connect.CodeInvalidArgument {
			t.Errorf("%.20q: got %v, want one invalid_argument", filter, got)
		}
	}
	if got := watch(strings.Repeat("x", 100<<10)); len(got) != 1 || !strings.Contains(got[0].Error(), "is 65536 bytes") {
		t.Errorf("a long filter: got %v, want one error with the limit", got)
	}
	agent.Close()
	if got := watch("user"); len(got) != 1 || !errors.Is(got[0], client.ErrClosed) {
		t.Errorf("after Close: got %v, want one ErrClosed", got)
	}
}
