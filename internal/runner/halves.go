package runner

import (
	"context"
	"errors"
	"time"

	"github.com/secgossip/secgossip/internal/link"
)

// errNoReply says that the network process has not answered.
var errNoReply = errors.New("the network process of the agent did not answer in time; if the log does not say why, restart the agent")

// reloadExchange are the two parts of a reload in the network process, to check and to apply, as one
// goroutine has them done.
type reloadExchange struct {
	number  uint64            // of the latest reload
	replies chan link.Message // of the network process
}

// nextReload returns the number of the next reload.
func (h *reloadExchange) nextReload() uint64 {
	h.number++
	return h.number
}

// request sends one of the two parts and waits for its answer.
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
			// Late answers to earlier reloads are dropped.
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

// queueReply queues an answer for exchange, which waits for one at a time. More are dropped.
func (h *reloadExchange) queueReply(m link.Message) {
	select {
	case h.replies <- m:
	default:
	}
}
