package members

import (
	"io"
	"testing"

	"github.com/hashicorp/memberlist"
)

// This test fails if an upgrade of memberlist removes the private field, or sends the placeholder.
func TestQueueOfMemberlistNeverBecomesEmpty(t *testing.T) {
	settings := memberlist.DefaultLANConfig()
	settings.Transport = new(memberlist.MockNetwork).NewTransport("a")
	settings.LogOutput = io.Discard
	list, err := memberlist.Create(settings)
	if err != nil {
		t.Fatal(err)
	}
	defer list.Shutdown()
	queue := findQueue(list)
	if queue == nil {
		t.Fatal("got no queue, want memberlist's field broadcasts; without it, tag changes and leaves get lost")
	}
	keepQueueFilled(list, settings.UDPBufferSize)
	const packets = 100 // more than the copies of any message
	for range packets {
		queue.GetBroadcasts(0, settings.UDPBufferSize)
	}
	if got := queue.NumQueued(); got != 1 {
		t.Errorf("got %d queued messages after %d packets, want only the placeholder", got, packets)
	}
}
