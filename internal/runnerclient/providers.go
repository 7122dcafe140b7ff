package runnerclient

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/link"
)

// findTimeout is how long the answer of a provider may take: its run, and what the runner does
// before and after.
const findTimeout = handler.DefaultTimeout + 15*time.Second

// Find has the runner ask a provider for addresses.
func (r *Runner) Find(ctx context.Context, number int) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	m, err := r.finds.askRunner(ctx, func(ask uint64) error { return r.link.Send(&link.Discover{RequestID: ask, Provider: number}) })
	if err != nil {
		return nil, err
	}
	if m.Problem != "" {
		return m.Addresses, errors.New(m.Problem)
	}
	return m.Addresses, nil
}

// providerResults is the latest answer of each provider. The zero value is ready.
type providerResults struct {
	mu  sync.Mutex
	all map[int]*link.DiscoverResult
}

func (f *providerResults) set(m *link.DiscoverResult) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.all == nil {
		f.all = make(map[int]*link.DiscoverResult)
	}
	f.all[m.Provider] = m
}

// Provider returns the latest answer of a provider.
func (r *Runner) Provider(number int) link.DiscoverResult {
	r.providerResults.mu.Lock()
	defer r.providerResults.mu.Unlock()
	if m := r.providerResults.all[number]; m != nil {
		return *m
	}
	return link.DiscoverResult{}
}
