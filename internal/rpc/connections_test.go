package rpc

import (
	"errors"
	"testing"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

// Close must also close connections with calls in progress, because an agent limits the connections per
// client.
func TestClosedClientHasNoConnection(t *testing.T) {
	a := startAgent(t)
	client := a.client(t, "ops", "monitor", "keys:read")
	stream, err := client.StreamEvents(t.Context(), new(secgossipv1.StreamEventsRequest))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := stream.Receive(); err != nil {
		t.Fatal(err)
	}
	client.Close()
	if _, err := stream.Receive(); err == nil {
		t.Error("the stream goes on")
	}
	<-a.disconnectCh
	if _, err := client.ListKeys(t.Context(), new(secgossipv1.ListKeysRequest)); !errors.Is(err, ErrClosed) {
		t.Errorf("a call after Close: got %v, want %v", err, ErrClosed)
	}
	client.connections.mu.Lock()
	defer client.connections.mu.Unlock()
	if open := len(client.connections.openConns); open > 0 {
		t.Errorf("%d connections are open", open)
	}
}
