package rpc

import (
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

func TestEventsOfASeriesHaveAConnectionOfTheirOwn(t *testing.T) {
	a := newAgent()
	var calls []string // needs no lock, because the calls are sequential
	var full, ends atomic.Bool
	answer := Handler(fakeAgent{}, slog.New(slog.DiscardHandler))
	a.serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if full.Load() && r.ProtoMajor == 1 {
			<-r.Context().Done() // simulates a listener without a free slot
			return
		}
		calls = append(calls, r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]+" "+r.Proto)
		if ends.Load() {
			w.Header().Set("Connection", "close")
		}
		answer.ServeHTTP(w, r)
	}))
	fire := func(client *Client, times int, want ...string) {
		t.Helper()
		calls = nil
		// The calls return errors, but only their protocol matters here.
		_, _ = client.PrepareEvent(t.Context(), new(secgossipv1.PrepareEventRequest))
		for range times {
			_, _ = client.FireEvent(t.Context(), &secgossipv1.FireEventRequest{Event: make([]byte, 100)})
		}
		if !slices.Equal(calls, want) {
			t.Errorf("got %q, want %q", calls, want)
		}
	}
	client := a.client(t, "ops", "event:*")
	fire(client, 1, "PrepareEvent HTTP/2.0", "FireEvent HTTP/2.0")
	fire(client, 2, "PrepareEvent HTTP/1.1", "FireEvent HTTP/1.1", "FireEvent HTTP/1.1")
	ends.Store(true)
	fire(client, 2, "PrepareEvent HTTP/1.1", "FireEvent HTTP/2.0", "FireEvent HTTP/2.0")
	ends.Store(false)
	fire(client, 1, "PrepareEvent HTTP/1.1", "FireEvent HTTP/1.1")

	full.Store(true)
	other := a.client(t, "memo", "event:*")
	for range 3 {
		fire(other, 1, "PrepareEvent HTTP/2.0", "FireEvent HTTP/2.0")
	}
}
