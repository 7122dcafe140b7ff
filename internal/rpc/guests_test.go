package rpc

import (
	"crypto/tls"
	"errors"
	"testing"
	"testing/synctest"
)

func TestGuestNeedsItsPreambleAndMakesNoCalls(t *testing.T) {
	inBubble(t, func(t *testing.T, q *testListener) {
		preamble, served := [32]byte{1}, 0
		server := q.serverTLS()
		q.ServeGuests(Guests{TLS: server, Match: func(got [32]byte) func(*tls.Conn) error {
			if got != preamble {
				return nil
			}
			return func(*tls.Conn) error { served++; return errors.New("refused") }
		}})
		for _, first := range [][32]byte{{2}, preamble} {
			config, _ := q.credentials(t, "guest", "admin")
			conn := q.dial("192.0.2.1")
			conn.Write(first[:])
			if err := tls.Client(conn, config).Handshake(); (err == nil) != (first == preamble) {
				t.Errorf("the handshake after the preamble %d: %v", first[0], err)
			}
			readUntilClosed(conn)
		}
		if _, after := readUntilClosed(q.dial("192.0.2.1")); after != handshakeTimeout {
			t.Errorf("a silent peer was closed after %v", after)
		}
		synctest.Wait()
		if dropped, accepted := q.droppedCount.Load(), q.acceptedCount.Load(); served != 1 || dropped != 3 || accepted != 0 {
			t.Errorf("%d served, %d dropped and %d accepted, want 1, 3 and 0", served, dropped, accepted)
		}
		if _, ok := q.connectAs("alice", "192.0.2.2"); !ok {
			t.Error("a client was refused")
		}
	})
}
