package members

import (
	"reflect"

	"github.com/hashicorp/memberlist"
)

// keepQueueFilled adds a message to memberlist's queue of broadcasts that is too long for any packet. The message is
// never sent, so the queue is never empty.
//
// An empty queue numbers its messages from 1 again. A message then replaces another with the same number, length and
// count of sends. If hosts have names of equal length, that loses their tag changes and leaves.
func keepQueueFilled(list *memberlist.Memberlist, packetSize int) {
	if queue := findQueue(list); queue != nil {
		queue.QueueBroadcast(make(placeholder, packetSize+1))
	}
}

// findQueue returns memberlist's queue of broadcasts. memberlist exports the type of the queue, but not the field. A
// program that imports this module may choose a version without that field, and findQueue then returns nil.
func findQueue(list *memberlist.Memberlist) *memberlist.TransmitLimitedQueue {
	field := reflect.ValueOf(list).Elem().FieldByName("broadcasts")
	if !field.IsValid() || field.Type() != reflect.TypeFor[*memberlist.TransmitLimitedQueue]() {
		return nil
	}
	return (*memberlist.TransmitLimitedQueue)(field.UnsafePointer())
}

// placeholder is a memberlist.Broadcast that no other message replaces, because it has no name.
type placeholder []byte

func (p placeholder) Message() []byte                     { return p }
func (placeholder) Invalidates(memberlist.Broadcast) bool { return false }
func (placeholder) Finished()                             {}
