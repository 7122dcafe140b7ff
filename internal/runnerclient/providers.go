package runnerclient

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/link"
)

// findTime is how long the answer of a provider may take: its run, and what the runner does
// before and after.
const findTime = handler.DefaultTimeout + 15*time.Second

// Find has the runner ask a provider for addresses.
func (r *Runner) Find(ctx context.Context, number int) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, findTime)
	defer cancel()
	m, err := r.finds.askRunner(ctx, func(ask uint64) error { return r.link.Send(&link.Discover{Ask: ask, Provider: number}) })
	if err != nil {
		return nil, err
	}
	if m.Problem != "" {
		return m.Addresses, errors.New(m.Problem)
	}
	return m.Addresses, nil
}

// found is the latest answer of each provider. The zero value is ready.
type found struct {
	mu  sync.Mutex
	all map[int]*link.Discovered
}

func (f *found) set(m *link.Discovered) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.all == nil {
		f.all = make(map[int]*link.Discovered)
	}
	f.all[m.Provider] = m
}

// Provider returns the latest answer of a provider.
func (r *Runner) Provider(number int) link.Discovered {
	r.found.mu.Lock()
	defer r.found.mu.Unlock()
	if m := r.found.all[number]; m != nil {
		return *m
	}
	return link.Discovered{}
}
