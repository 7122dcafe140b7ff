package rpc

import (
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// More panics than handshake permits show that a panic leaks neither a permit nor a slot.
func TestPanicInAHandshakeClosesOnlyThatConnection(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	l := NewListener(inner, &tls.Config{
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { panic("a fault") },
	}, slog.New(slog.NewTextHandler(&log, nil)))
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
	if got := strings.Count(log.String(), "a fault"); got != 1 {
		t.Errorf("the log has the panic %d times, want once", got)
	}
}

func TestPanicInTheGateIsLoggedOnce(t *testing.T) {
	var log strings.Builder
	faulty := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("a fault") })
	gate := RecoverGate(faulty, slog.New(slog.NewTextHandler(&log, nil)))
	for range 3 {
		answer := httptest.NewRecorder()
		gate.ServeHTTP(answer, httptest.NewRequest("POST", "/", nil))
		if answer.Code != http.StatusInternalServerError {
			t.Errorf("got status %d, want 500", answer.Code)
		}
	}
	if got := strings.Count(log.String(), "a fault"); got != 1 {
		t.Errorf("the log has the panic %d times, want once", got)
	}
}
