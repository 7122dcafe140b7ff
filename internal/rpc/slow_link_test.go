package rpc

import (
	"context"
	"errors"
	"net"
	"net/http"
	"testing"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/limit/retry"
)

// delayHandshakes makes the first bytes of each connection late, as lost packets do.
func (a *farAgent) delayHandshakes(delay time.Duration) {
	dial := a.dial
	a.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		retry.Sleep(ctx, delay)
		return conn, err
	}
}

func TestConnectionMayUseTheTimeOfItsCall(t *testing.T) {
	withFarAgent(t, func(t *testing.T, a *farAgent) {
		a.start(func(*http.Request) {})
		a.delayHandshakes(DefaultTimeout - 5*roundTrip)
		if err := a.fire(a.newClient(), DefaultTimeout, 1); err != nil {
			t.Errorf("got %v, expected success", err)
		}
		err := a.fire(a.newClient(), DefaultTimeout/2, 1)
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("with a shorter timeout: got %v, expected a timeout", err)
		}
	})
}

func TestOnlyASlowFirstAnswerIsReported(t *testing.T) {
	for name, test := range map[string]struct {
		delay   time.Duration
		reports int
	}{"fast": {0, 0}, "slow": {silenceDelay, 1}} {
		withFarAgent(t, func(t *testing.T, a *farAgent) {
			a.start(func(*http.Request) {
				if a.requests.Load() > 1 {
					time.Sleep(2 * silenceDelay)
				}
			})
			a.delayHandshakes(test.delay)
			reports := 0
			c := a.newClient()
			c.Silence = &SilenceWatch{OnSilence: func() { reports++ }}
			time.Sleep(time.Minute) // a command may prompt before its first call
			err := errors.Join(a.list(c, time.Minute), a.list(c, time.Minute))
			if err != nil || reports != test.reports {
				t.Errorf("%s: got %d reports (%v), expected %d", name, reports, err, test.reports)
			}
		})
	}
}

func TestFarAgentThatIsAnsweringIsNotSkipped(t *testing.T) {
	const trip = 600 * time.Millisecond
	withStubs(t, []stubAgent{{delay: 4 * trip}, {}}, func(t *testing.T, c *stubCluster) {
		near, far := net.Pipe()
		conn := &connection{near, &c.Agents()[0].Client.connections}
		go func() {
			for range 3 {
				time.Sleep(trip)
				go far.Write([]byte{0})
				conn.Read(make([]byte, 1))
			}
		}()
		if _, err := c.FireEvent(t.Context(), new(secgossipv1.FireEventRequest)); err != nil {
			t.Fatal(err)
		}
		c.expectCalls(t, "a FireEvent")
	})
}
