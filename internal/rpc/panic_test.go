package rpc

import (
	"crypto/tls"
	"net"
	"testing"
)

// More panics than handshake permits show that a panic leaks neither a permit nor a slot.
func TestPanicInAHandshakeClosesOnlyThatConnection(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := NewListener(inner, &tls.Config{
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { panic("a fault") },
	})
	const count = 2 * maxUnauthenticated
	for range count {
		if conn, err := tls.Dial("tcp", l.Addr().String(), &tls.Config{InsecureSkipVerify: true}); err == nil {
			conn.Close()
			t.Fatal("got a connection, want an error")
		}
	}
	l.Close()
	if got := l.Counters()["strangers_dropped"]; got != count || l.pool.InUse() != 0 {
		t.Errorf("got %d dropped connections and %d slots in use, want %d and 0", got, l.pool.InUse(), count)
	}
}
