package rpc

import (
	"net/http"
	"sync"
	"time"
)

// largeRequestLimiter is a semaphore for reading large requests. It has maxLargeRequests slots, and one
// client may use largeRequestsPerClient of them.
//
// Threat C10: a client that slowly sends large requests on all its connections delays only its own requests.
type largeRequestLimiter struct {
	slots chan struct{} // contains one element per slot in use

	mu       sync.Mutex
	byClient map[clientKey]*clientSlots
}

// clientSlots is the semaphore of one client. It exists while the client has or waits for a slot.
type clientSlots struct {
	slots chan struct{}
	users int // requests that have or wait for a slot; guarded by the limiter's mu
}

func newLargeRequestLimiter() *largeRequestLimiter {
	return &largeRequestLimiter{
		slots: make(chan struct{}, maxLargeRequests), byClient: make(map[clientKey]*clientSlots),
	}
}

// acquire waits for a slot and returns false on timeout. It acquires the per-client slot first, so that a
// waiting request does not block other clients.
func (l *largeRequestLimiter) acquire(client clientKey, timeout time.Duration) bool {
	over := time.NewTimer(timeout)
	defer over.Stop()
	own := l.retainClient(client)
	select {
	case own.slots <- struct{}{}:
	case <-over.C:
		l.releaseClient(client, own)
		return false
	}
	select {
	case l.slots <- struct{}{}:
		return true
	case <-over.C:
		<-own.slots
		l.releaseClient(client, own)
		return false
	}
}

// release frees a slot that acquire has granted.
func (l *largeRequestLimiter) release(client clientKey) {
	<-l.slots
	l.mu.Lock()
	own := l.byClient[client]
	l.mu.Unlock()
	<-own.slots
	l.releaseClient(client, own)
}

func (l *largeRequestLimiter) retainClient(client clientKey) *clientSlots {
	l.mu.Lock()
	defer l.mu.Unlock()
	own := l.byClient[client]
	if own == nil {
		own = &clientSlots{slots: make(chan struct{}, largeRequestsPerClient)}
		l.byClient[client] = own
	}
	own.users++
	return own
}

// releaseClient undoes retainClient, and removes the client's entry when it is no longer used.
func (l *largeRequestLimiter) releaseClient(client clientKey, own *clientSlots) {
	l.mu.Lock()
	defer l.mu.Unlock()
	own.users--
	if own.users == 0 {
		delete(l.byClient, client)
	}
}

// clientKeyOfRequest returns the key in the client certificate of a request. It returns the zero key for requests
// without TLS.
func clientKeyOfRequest(r *http.Request) clientKey {
	if r.TLS == nil {
		return clientKey{}
	}
	client, _ := clientKeyOfConnection(*r.TLS)
	return client
}
