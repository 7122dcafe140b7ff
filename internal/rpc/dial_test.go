package rpc

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

// An agent without a free slot closes the connection without a reply.
func TestClientRedialsWhenAgentHasNoSlot(t *testing.T) {
	a := newAgent()
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	full := &droppingListener{Listener: inner}
	full.dropsLeft.Store(3)
	listener := NewListener(full, a.serverTLS(), slog.Default())
	var asked atomic.Int64
	server := NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		asked.Add(1)
		w.WriteHeader(http.StatusTeapot)
	}))
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) })
	defer serving.Wait()
	defer server.Close()
	config, _ := a.credentials(t, "ops", "admin")
	client := NewClient(config, inner.Addr().String(), func() string { return "" })
	defer client.Close()
	_, _ = client.ListMembers(t.Context(), new(secgossipv1.ListMembersRequest))
	if asked.Load() != 1 || full.dropsLeft.Load() >= 0 {
		t.Errorf("the agent was asked %d times, and %d more connections would be closed", asked.Load(), full.dropsLeft.Load())
	}
}

// droppingListener closes the first connections that it accepts.
type droppingListener struct {
	net.Listener
	dropsLeft atomic.Int64
}

func (l *droppingListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil || l.dropsLeft.Add(-1) < 0 {
			return conn, err
		}
		conn.Close()
	}
}

// A refused connection is not retried.
func TestAClientDoesNotWaitForAnAgentThatIsNotThere(t *testing.T) {
	refused, tries := errors.New("connection refused"), 0
	d := dialer{dial: func(context.Context, string, string) (net.Conn, error) { tries++; return nil, refused }}
	if _, err := d.DialTLS(newDialContext(t), "tcp", "127.0.0.1:1"); !errors.Is(err, refused) || tries != 1 {
		t.Errorf("it tried %d times: %v", tries, err)
	}
}

// The dialer must return the alert itself, because net/http may lose it later.
func TestRefusedClientReceivesTheTLSAlert(t *testing.T) {
	a := newAgent()
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := NewServer(http.NotFoundHandler())
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(NewListener(inner, a.serverTLS(), slog.Default())) })
	defer serving.Wait()
	defer server.Close()
	config, _ := a.credentials(t, "ops", "admin")
	config.NextProtos = []string{"h2"}
	config.Certificates, config.GetClientCertificate = nil, nil
	d := dialer{config: config, dial: new(net.Dialer).DialContext}
	conn, err := d.DialTLS(newDialContext(t), "tcp", inner.Addr().String())
	if err == nil {
		conn.Close()
	}
	if err == nil || !strings.Contains(err.Error(), "remote error: tls: ") {
		t.Errorf("got %v, want the agent's refusal", err)
	}
}

func newDialContext(t *testing.T) context.Context {
	return context.WithValue(t.Context(), dialOrderKey{}, dialOrder{deadline: time.Now().Add(DefaultTimeout)})
}
