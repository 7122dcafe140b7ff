package runnerclient

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/link"
)

// findTimeout is how long Find waits for the runner. It covers the provider's run and the runner's overhead.
const findTimeout = handler.DefaultTimeout + 15*time.Second

// Find asks the runner to run a provider, and returns the addresses. It may return addresses together with an
// error.
func (r *Runner) Find(ctx context.Context, number int) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	m, err := r.discoveries.askRunner(ctx, func(ask uint64) error { return r.link.Send(&link.Discover{RequestID: ask, Provider: number}) })
	if err != nil {
		return nil, err
	}
	if m.Problem != "" {
		return m.Addresses, errors.New(m.Problem)
	}
	return m.Addresses, nil
}

// providerResults holds the latest answer of each provider. The zero value is ready for use.
type providerResults struct {
	mu         sync.Mutex
	byProvider map[int]*link.DiscoverResult
}

func (f *providerResults) storeResult(m *link.DiscoverResult) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byProvider == nil {
		f.byProvider = make(map[int]*link.DiscoverResult)
	}
	f.byProvider[m.Provider] = m
}

// Provider returns the latest answer of a provider.
func (r *Runner) Provider(number int) link.DiscoverResult {
	r.providerResults.mu.Lock()
	defer r.providerResults.mu.Unlock()
	if m := r.providerResults.byProvider[number]; m != nil {
		return *m
	}
	return link.DiscoverResult{}
}
