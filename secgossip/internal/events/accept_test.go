package events

import (
	"context"
	"testing"
)

// If a closing node passed on only some events, the next run would deliver the other events out of order.
func TestClosingNodePassesOnNoEvent(t *testing.T) {
	const count = 64
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	notices := make(chan func(), count)
	b := &Bus{ctx: ctx, config: Config{Notices: notices}}
	for range count {
		b.deliverAccepted(Event{})
	}
	if len(notices) > 0 {
		t.Errorf("got %d events, want none", len(notices))
	}
}
