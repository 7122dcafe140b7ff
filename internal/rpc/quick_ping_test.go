package rpc

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/limit/retry"
)

// stallingConn is a connection whose writes reach the peer only after a moment, as after a series of lost packets.
type stallingConn struct {
	net.Conn
	ctx   context.Context
	until *atomic.Pointer[time.Time]
}

func (c stallingConn) Write(b []byte) (int, error) {
	if until := c.until.Load(); until != nil {
		retry.Sleep(c.ctx, time.Until(*until))
	}
	return c.Conn.Write(b)
}

// stallingListener applies a stallingConn to each connection.
type stallingListener struct {
	net.Listener
	conn stallingConn
}

func (l stallingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.conn.Conn = conn
	return l.conn, nil
}

func TestSilenceMayLastLongerOnAFarLink(t *testing.T) {
	for name, test := range map[string]struct {
		trip, stall, givesUpAfter time.Duration // givesUpAfter is 0 if the call succeeds
	}{
		"near, short stall": {time.Millisecond, 4 * time.Second, 0},
		"near, long stall":  {time.Millisecond, time.Minute, 5 * time.Second},
		"far, short stall":  {250 * time.Millisecond, 12 * time.Second, 0},
		"far, long stall":   {250 * time.Millisecond, time.Minute, 12500 * time.Millisecond},
		"very far":          {900 * time.Millisecond, time.Minute, 15 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withAgentAt(t, test.trip, func(t *testing.T, a *farAgent) {
				var until atomic.Pointer[time.Time]
				a.port = stallingListener{a.port, stallingConn{ctx: t.Context(), until: &until}}
				a.start(func(*http.Request) {})
				c := a.newClient()
				c.shortenPingTimeouts()
				if err := a.list(c, time.Minute); err != nil {
					t.Fatal(err)
				}
				begun := time.Now()
				until.Store(new(begun.Add(test.stall)))
				err := a.fire(c, DefaultTimeout, 1)
				switch took := time.Since(begun); {
				case test.givesUpAfter == 0 && err != nil:
					t.Errorf("got %v after %v, expected success", err, took)
				case test.givesUpAfter != 0 && (!IsConnectionLost(err) || took != test.givesUpAfter):
					t.Errorf("got %v after %v, expected a lost connection after %v", err, took, test.givesUpAfter)
				case test.givesUpAfter == minSilence && !strings.Contains(err.Error(), "sent nothing for 5s"):
					t.Errorf("got %v, expected the length of the silence", err)
				}
			})
		})
	}
}

func TestPingsKeepAQuietCallOpen(t *testing.T) {
	withAgentAt(t, time.Millisecond, func(t *testing.T, a *farAgent) {
		a.start(func(*http.Request) { time.Sleep(4 * maxSilence) })
		c := a.newClient()
		c.shortenPingTimeouts()
		if err := a.fire(c, time.Hour, 1); err != nil {
			t.Errorf("got %v, expected success", err)
		}
	})
}
