package rpc

import (
	"crypto/tls"
	"errors"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

// slowTransport fails each request after a second.
type slowTransport struct{}

func (slowTransport) CloseIdleConnections() {}

func (slowTransport) RoundTrip(*http.Request) (*http.Response, error) {
	time.Sleep(time.Second)
	return nil, errors.New("no agent")
}

func TestOnlyLargeRequestsAreSentOneAtATime(t *testing.T) {
	for size, want := range map[int]time.Duration{MaxRequest / 2: time.Second, MaxRequest: 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			client := NewClient(new(tls.Config), "a:1", func() string { return "token" })
			client.transport.Store(new(transport(slowTransport{})))
			begun := time.Now()
			var calls sync.WaitGroup
			for range 3 {
				calls.Go(func() {
					_, _ = client.RespondQuery(t.Context(), &secgossipv1.RespondQueryRequest{Payload: make([]byte, size)})
				})
			}
			calls.Wait()
			if took := time.Since(begun); took != want {
				t.Errorf("three answers of %d bytes: took %v, want %v", size, took, want)
			}
		})
	}
}
