package service

import (
	"testing"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

func TestFireEventsRefusesTooManyEntries(t *testing.T) {
	_, err := new(service).FireEvents(t.Context(), &secgossipv1.FireEventsRequest{Events: make([][]byte, 32000)})
	if connect.CodeOf(err) != connect.CodeInvalidArgument {
		t.Errorf("got %v, want invalid_argument", err)
	}
}
