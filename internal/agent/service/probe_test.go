package service

import (
	"testing"

	"connectrpc.com/connect/v2"
)

func TestProbeSucceedsWhenTheOtherProbeHasEnded(t *testing.T) {
	keeper := startListingKeeper(t, nil)
	keeper.probeMu.Lock()
	if _, err := keeper.ProbeMembers(t.Context(), nil); connect.CodeOf(err) != connect.CodeResourceExhausted {
		t.Errorf("got %v during another probe, want a busy agent", err)
	}
	keeper.probeMu.Unlock()
	for range 2 {
		if _, err := keeper.ProbeMembers(t.Context(), nil); err != nil {
			t.Errorf("got %v after the other probe, want a result", err)
		}
	}
}
