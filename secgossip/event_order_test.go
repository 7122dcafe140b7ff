package secgossip

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
)

// numberedFiring fires events with the payloads 1, 2, 3 and so on.
type numberedFiring struct {
	operator *client
	fired    []string
}

func (f *numberedFiring) fire(at *host) {
	payload := strconv.Itoa(len(f.fired) + 1)
	f.operator.fireInOrder(at, "deploy", payload)
	f.fired = append(f.fired, "deploy:"+payload)
}

func (f *numberedFiring) wantOrder(t *testing.T, h *host) {
	t.Helper()
	if got := h.observations.names(); !slices.Equal(got, f.fired) {
		t.Errorf("%s received %q, want %q", h.name, got, f.fired)
	}
}

// Each run numbers its events from 1. With five runs, a random order is right in one of 120 cases.
func TestReturningHostKeepsTheOrderOfAllRunsOfTheFiringHost(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, _, d := c.startThree()
		f := numberedFiring{operator: c.client("alice", "event:*")}
		d.stop()
		for range 5 {
			f.fire(a)
			time.Sleep(time.Second)
			a.stop()
			a.start()
			c.settle()
		}
		d.start()
		time.Sleep(12 * time.Second)
		f.wantOrder(t, d)
	})
}

// Each outage is too short for a failure, so no stream repairs the loss before the new event arrives.
func TestNewEventWaitsForEventsThatWereLostInAnOutage(t *testing.T) {
	skipIfShort(t)
	for name, loseEvents := range map[string]func(f *numberedFiring, other, firing *host){
		"one event of another host":  func(f *numberedFiring, other, _ *host) { f.fire(other) },
		"two events of another host": func(f *numberedFiring, other, _ *host) { f.fire(other); f.fire(other) },
		"events of both hosts": func(f *numberedFiring, other, firing *host) {
			f.fire(other)
			time.Sleep(200 * time.Millisecond)
			f.fire(firing)
		},
		"an event of the previous run": func(f *numberedFiring, _, firing *host) {
			f.fire(firing)
			firing.crash()
			firing.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				a, b, d := c.startThree()
				f := numberedFiring{operator: c.client("alice", "event:*")}
				c.isolate(d)
				loseEvents(&f, a, b)
				time.Sleep(time.Second)
				c.net.Heal()
				f.fire(b)
				time.Sleep(6 * time.Second)
				f.wantOrder(t, d)
			})
		})
	}
}

// The network swaps the first event of a run and the repetition of its predecessor.
func TestFirstEventOfARunWaitsForALatePredecessor(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		_, b, d := c.startThree()
		f := numberedFiring{operator: c.client("alice", "event:*")}
		f.fire(b)
		c.settle()
		for range 20 { // in most rounds, a stream repairs the loss first
			c.isolate(d)
			f.fire(b)
			b.crash()
			c.net.Heal()
			c.net.Hold()
			b.start()
			time.Sleep(500 * time.Millisecond)
			c.net.TakeHeld()
			f.fire(b)
			time.Sleep(10 * time.Millisecond)
			for _, datagram := range slices.Backward(c.net.TakeHeld()) {
				c.net.Inject(datagram)
				time.Sleep(10 * time.Millisecond)
			}
			c.net.Release()
			time.Sleep(6 * time.Second)
		}
		f.wantOrder(t, d)
	})
}

func TestCrashDoesNotSetTheLamportClockBack(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, alice := c.host("a").start(), c.client("alice", "event:*")
		ahead := uint64(time.Now().Add(time.Minute).UnixMilli())
		raw, _ := alice.signEvent("deploy", func(r *rpcauth.EventRequest) { r.LTime = ahead })
		must(a.node.Fire(raw, alice.publicKey()))(t)
		c.settle()
		a.crash()
		must(0, os.RemoveAll(filepath.Join(a.state, persist.ClocksFile)))(t) // the periodic write had not happened
		a.start()
		c.settle()
		if got := a.node.EventTime(); got <= ahead {
			t.Errorf("the next event gets the time %d, want more than %d", got, ahead)
		}
	})
}
