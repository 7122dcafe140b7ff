package service

import (
	"testing"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

func TestFireEventsRefusesTooManyEntries(t *testing.T) {
	for entries, want := range map[int]connect.Code{
		maxEventsPerCall:     connect.CodeUnauthenticated, // the next check
		maxEventsPerCall + 1: connect.CodeInvalidArgument,
	} {
		_, err := new(service).FireEvents(t.Context(), &secgossipv1.FireEventsRequest{Events: make([][]byte, entries)})
		if connect.CodeOf(err) != want {
			t.Errorf("%d entries: got %v, want %v", entries, err, want)
		}
	}
}
