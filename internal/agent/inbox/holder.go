package inbox

import (
	"context"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/limit/slots"
	"github.com/secgossip/secgossip/internal/reply"
)

const (
	// maxHeld is the maximum number of answers in a Holder, and maxHeldPerClient is the share of one client. The host
	// answers further queries at once, and their clients poll.
	maxHeld          = 256
	maxHeldPerClient = maxHeld / 4

	// reportDelay is the time after which a host reports that it holds an answer. A quick handler needs no report.
	reportDelay = 200 * time.Millisecond

	// recheckInterval is how often Hold checks the state without a call of Notify.
	recheckInterval = time.Second
)

// Holder delays a host's answers to rpcauth.WaitQuery until its handlers have ended, so that clients need not poll.
// Section 5.6 of docs/internals/delivery.md is the specification.
type Holder struct {
	clients *slots.Quota[[32]byte]

	mu      sync.Mutex
	changed chan struct{} // closed by the next Notify; nil if no answer waits
}

// NewHolder returns a Holder without answers.
func NewHolder() *Holder {
	return &Holder{clients: slots.NewQuota[[32]byte](maxHeld, maxHeldPerClient)}
}

// Notify makes all calls of Hold check their state again.
func (h *Holder) Notify() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.changed != nil {
		close(h.changed)
		h.changed = nil
	}
}

func (h *Holder) nextChange() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.changed == nil {
		h.changed = make(chan struct{})
	}
	return h.changed
}

// Hold waits until state returns reply.Answer, and then returns true. It returns true at once if too many
// answers are held, and false if ctx ends first. After reportDelay, it passes each other state (reply.Busy or
// reply.Running) to report once.
func (h *Holder) Hold(ctx context.Context, client [32]byte, state func() reply.Kind, report func(reply.Kind)) bool {
	// Threat C10: one client cannot use all slots.
	if !h.clients.Take(client) {
		return true
	}
	defer h.clients.GiveBack(client)
	recheck, mayReport := time.NewTimer(reportDelay), false
	defer recheck.Stop()
	isReported := make(map[reply.Kind]bool)
	for {
		changed := h.nextChange()
		kind := state()
		if kind == reply.Answer {
			return true
		}
		if mayReport && !isReported[kind] {
			isReported[kind] = true
			report(kind)
		}
		select {
		case <-ctx.Done():
			return false
		case <-changed:
		case <-recheck.C:
			mayReport = true
			recheck.Reset(recheckInterval)
		}
	}
}
