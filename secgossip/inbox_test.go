package secgossip

import (
	"context"
	"errors"
)

// testInbox is the Inbox of a program that acknowledges events itself. Each function may be nil.
type testInbox struct {
	onAccepted func(Event)
	isMissed   func(Event) bool       // if nil, the inbox cannot judge, so the node lists the missed events
	hasHandler func(name string) bool // if nil, each name has a handler
}

func (i testInbox) NoteAccepted(e Event) {
	if i.onAccepted != nil {
		i.onAccepted(e)
	}
}

func (testInbox) NoteRelayed(Event) {}
func (testInbox) NoteDropped(Event) {}

func (i testInbox) HasHandler(name string) bool { return i.hasHandler == nil || i.hasHandler(name) }

func (i testInbox) JudgeExpired(_ context.Context, events []Event) (isMissed []bool, err error) {
	if i.isMissed == nil {
		return nil, errors.New("no answer")
	}
	for _, e := range events {
		isMissed = append(isMissed, i.isMissed(e))
	}
	return isMissed, nil
}
