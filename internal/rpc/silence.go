package rpc

import (
	"sync"
	"time"
)

// silenceDelay is the time without a response after which a user wonders whether the command hangs.
const silenceDelay = 3 * time.Second

// SilenceWatch reports that no agent has answered within silenceDelay of the first request. Several clients may share
// it. Later calls are not watched, because many of them wait for hosts on purpose. A nil SilenceWatch does nothing.
type SilenceWatch struct {
	// OnSilence, if not nil, is called at most once. Set it before the first call.
	OnSilence func()

	mu        sync.Mutex
	timer     *time.Timer // nil before the first request
	isStopped bool
}

// Start begins the watch, unless it has already begun.
func (w *SilenceWatch) Start() {
	if w == nil || w.OnSilence == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer == nil && !w.isStopped {
		w.timer = time.AfterFunc(silenceDelay, w.report)
	}
}

func (w *SilenceWatch) report() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.isStopped {
		w.OnSilence()
	}
}

// Stop ends the watch. OnSilence is not running when Stop returns.
func (w *SilenceWatch) Stop() {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isStopped = true
	if w.timer != nil {
		w.timer.Stop()
	}
}
