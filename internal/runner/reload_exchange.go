package runner

import (
	"context"
	"errors"
	"time"

	"github.com/secgossip/secgossip/internal/link"
)

// errNoReply is returned if the network process does not answer a reload request in time.
var errNoReply = errors.New("the network process of the agent did not answer in time; if the log shows no cause, restart the agent")

// reloadExchange drives the two phases of a reload in the network process: check and apply. Only one
// goroutine may send requests.
type reloadExchange struct {
	number  uint64            // number of the latest reload
	replies chan link.Message // replies from the network process
}

// nextReload increments and returns the reload number.
func (h *reloadExchange) nextReload() uint64 {
	h.number++
	return h.number
}

// request sends the message of one phase and waits up to limit for the reply.
func (h *reloadExchange) request(ctx context.Context, l *link.Link, limit time.Duration, m link.Message) (link.Message, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if err := l.Send(m); err != nil {
		return nil, err
	}
	for {
		select {
		case <-ctx.Done():
			return nil, errNoReply
		case answer := <-h.replies:
			// Drop late replies to earlier reloads.
			if numberOf(answer) == h.number {
				return answer, nil
			}
		}
	}
}

func numberOf(m link.Message) uint64 {
	switch m := m.(type) {
	case *link.CheckResult:
		return m.Number
	case *link.ApplyResult:
		return m.Number
	}
	return 0
}

// queueReply passes a reply to request. It drops the reply if the buffer is full, because only one reply is
// expected at a time.
func (h *reloadExchange) queueReply(m link.Message) {
	select {
	case h.replies <- m:
	default:
	}
}
