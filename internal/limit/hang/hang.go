// Package hang limits the wait for calls that nothing can cancel, such as stat(2) on a dead network mount.
package hang

import (
	"errors"
	"sync"
	"time"
)

// Limit is the time after which a call counts as stuck.
const Limit = 5 * time.Second

// ErrStuck is returned if a call has not finished within Limit.
var ErrStuck = errors.New("a mount or a service such as LDAP is not responding, or the host is overloaded")

// Group runs at most one call for each key, so that stuck calls do not pile up. The zero value is ready for use.
//
// The goroutine of a stuck call outlives the Group.
type Group[K comparable, V any] struct {
	// LateLifetime is how long Do returns the result of a call that has finished after Limit. It lets a caller that
	// retries succeed on a host where each call is that slow.
	LateLifetime time.Duration

	mu    sync.Mutex
	calls map[K]*call[V]
}

type call[V any] struct {
	deadline time.Time
	doneCh   chan struct{} // closed when value and err are set
	value    V
	err      error
}

// Do returns the result of f, or ErrStuck after Limit. If a call with this key is unfinished, Do does not call f, and
// shares the result and the deadline of that call.
func (g *Group[K, V]) Do(key K, f func() (V, error)) (value V, _ error) {
	c := g.startCall(key, f)
	select {
	case <-c.doneCh:
	case <-time.After(time.Until(c.deadline)):
	}
	select {
	case <-c.doneCh:
		return c.value, c.err
	default:
		return value, ErrStuck
	}
}

func (g *Group[K, V]) startCall(key K, f func() (V, error)) *call[V] {
	g.mu.Lock()
	defer g.mu.Unlock()
	if c := g.calls[key]; c != nil {
		return c
	}
	if g.calls == nil {
		g.calls = make(map[K]*call[V])
	}
	c := &call[V]{deadline: time.Now().Add(Limit), doneCh: make(chan struct{})}
	g.calls[key] = c
	go func() {
		defer close(c.doneCh)
		c.value, c.err = f()
		if time.Now().After(c.deadline) {
			time.AfterFunc(g.LateLifetime, func() { g.removeCall(key) })
		} else {
			g.removeCall(key)
		}
	}()
	return c
}

func (g *Group[K, V]) removeCall(key K) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.calls, key)
}

// Map calls f for all items at once, so that their waits do not add up. The results have the order of the items.
func Map[T, R any](items []T, f func(T) R) []R {
	results := make([]R, len(items))
	var running sync.WaitGroup
	for i, item := range items {
		running.Go(func() { results[i] = f(item) })
	}
	running.Wait()
	return results
}
