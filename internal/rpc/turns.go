package rpc

import (
	"net/http"
	"sync"
	"time"
)

// largeRequestLimiter are leave to read a large request: maxLargeRequests at once, and of one client
// largeRequestsOfOne.
//
// Threat C10: a client that sends large requests on all of its connections, slowly, holds
// up its own and not those of others.
type largeRequestLimiter struct {
	slots chan struct{} // full: all are taken

	mu       sync.Mutex
	byClient map[clientKey]*clientSlots
}

// clientSlots are those of a client that has some or waits for one.
type clientSlots struct {
	slots chan struct{}
	users int // who has or wants one; guarded by turns.mu
}

func newLargeRequestLimiter() *largeRequestLimiter {
	return &largeRequestLimiter{slots: make(chan struct{}, maxLargeRequests), byClient: make(map[clientKey]*clientSlots)}
}

// acquire waits at most this long for a turn, first for one of the client's own: that wait is
// in nobody else's way. It is false when there was none.
func (t *largeRequestLimiter) acquire(client clientKey, patience time.Duration) bool {
	over := time.NewTimer(patience)
	defer over.Stop()
	own := t.retainClient(client)
	select {
	case own.slots <- struct{}{}:
	case <-over.C:
		t.releaseClient(client, own)
		return false
	}
	select {
	case t.slots <- struct{}{}:
		return true
	case <-over.C:
		<-own.slots
		t.releaseClient(client, own)
		return false
	}
}

// release ends what one take allowed.
func (t *largeRequestLimiter) release(client clientKey) {
	<-t.slots
	t.mu.Lock()
	own := t.byClient[client]
	t.mu.Unlock()
	<-own.slots
	t.releaseClient(client, own)
}

func (t *largeRequestLimiter) retainClient(client clientKey) *clientSlots {
	t.mu.Lock()
	defer t.mu.Unlock()
	own := t.byClient[client]
	if own == nil {
		own = &clientSlots{slots: make(chan struct{}, largeRequestsPerClient)}
		t.byClient[client] = own
	}
	own.users++
	return own
}

// releaseClient forgets a client that has none and waits for none.
func (t *largeRequestLimiter) releaseClient(client clientKey, own *clientSlots) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if own.users--; own.users == 0 {
		delete(t.byClient, client)
	}
}

// callerOf is the key of the certificate that a request came with. Without TLS, which only
// a test is, all are one caller.
func callerOf(r *http.Request) clientKey {
	if r.TLS == nil {
		return clientKey{}
	}
	client, _ := keyOf(*r.TLS)
	return client
}
