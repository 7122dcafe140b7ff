package rpc

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/secgossip/secgossip/internal/slots"
	"github.com/secgossip/secgossip/rpcauth"
)

// Limits on connections. Threat N08: before its handshake is done a stranger can
// make us hold strangersPerSource connections for handshakeTimeout and
// farewellTimeout. A handshake
// has 30 kB, and what it may read, 32 KiB, up to twice: all of them 6 MB.
const (
	maxUnauthenticated      = 64
	reservedForKnownSources = 16 // for sources from which a client was let in lately
	slotsPerSource          = 8
	slotsPerKnownSource     = maxUnauthenticated / 2 // a script may run many commands at once
	handshakeTimeout        = 5 * time.Second
	drainTimeout            = 500 * time.Millisecond
)

// Descriptors is how many descriptors a listener may hold, its own included, and that of the host.
const Descriptors = maxUnauthenticated + maxConnections + 1 + maxHostConnections + 1

// Listener accepts TLS connections of clients: Accept returns only those whose handshake is
// done, which http.Server then serves by HTTP/2 or HTTP/1.1, as negotiated. Excess
// connections of strangers are closed without a byte, and those of clients as shares has it.
type Listener struct {
	inner        net.Listener
	config       *tls.Config
	pool         *slots.Pool
	knownSources slots.RecentSources
	clients      connectionQuota
	ready        chan net.Conn
	refusedConns chan net.Conn // of clients that hear why there is no room for them

	accepted, dropped, refused atomic.Uint64

	ctx        context.Context // ends with Close
	cancel     context.CancelFunc
	goroutines sync.WaitGroup
}

// clientKey is the key of a client's certificate.
type clientKey [ed25519.PublicKeySize]byte

// NewListener returns a listener on top of inner, which it closes at its end.
// config comes from pki.Trust.ServerTLS. Handshakes begin at once; who is through
// has the rest of its time to wait for Accept.
func NewListener(inner net.Listener, config *tls.Config) *Listener {
	l := &Listener{
		inner:        inner,
		config:       config.Clone(),
		ready:        make(chan net.Conn),
		refusedConns: make(chan net.Conn),
	}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.config.NextProtos = []string{"h2", "http/1.1"}
	l.config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		hello.Conn.(*slots.Conn).MarkHello()
		return nil, nil // as it is
	}
	limits := slots.Limits{Total: maxUnauthenticated, PerSource: slotsPerSource, PerKnownSource: slotsPerKnownSource, Reserved: reservedForKnownSources}
	l.pool = slots.New(limits, func(source netip.Prefix) bool { return l.knownSources.Has(source, time.Now()) })
	l.goroutines.Go(func() {
		l.pool.Serve(l.ctx, l.inner, func() { l.dropped.Add(1) }, l.admitConnection)
	})
	l.goroutines.Go(func() { _ = NewServer(http.HandlerFunc(l.refuseOverLimit)).Serve(refusalListener{l}) }) // until Close
	return l
}

// Accept returns the next client's connection, a *tls.Conn.
func (l *Listener) Accept() (net.Conn, error) { return l.nextConnection(l.ready) }

func (l *Listener) nextConnection(conns <-chan net.Conn) (net.Conn, error) {
	select {
	case conn := <-conns:
		return conn, nil
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close ends the listener and every handshake under way. Connections that Accept
// has returned go on.
func (l *Listener) Close() error {
	l.cancel()
	err := l.inner.Close()
	l.goroutines.Wait()
	if errors.Is(err, net.ErrClosed) {
		return nil // http.Server and the agent both close it
	}
	return err
}

// Addr is where it listens.
func (l *Listener) Addr() net.Addr { return l.inner.Addr() }

// Counters counts who came. A stranger moves strangers_dropped and nothing else.
func (l *Listener) Counters() map[string]uint64 {
	return map[string]uint64{
		"connections":          uint64(l.clients.InUse()),
		"connections_accepted": l.accepted.Load(),
		"connections_refused":  l.refused.Load(), // of clients, too many at once
		"strangers_dropped":    l.dropped.Load(), // no certificate, or too many at once
	}
}

// admitConnection does the handshake, and passes on connections of clients.
func (l *Listener) admitConnection(raw *slots.Conn) {
	ctx, cancel := context.WithTimeout(l.ctx, handshakeTimeout)
	defer cancel()
	conn, err := raw.Handshake(ctx, l.config)
	var client clientKey
	if err != nil {
		drainAfterAlert(raw)
	} else if client, err = keyOf(conn.ConnectionState()); err == nil && !l.clients.Open(client) {
		l.refuseConnection(raw, conn, client) // in its place among the strangers
		return
	}
	if held := raw.Release(); err != nil || !held {
		raw.Close()
		l.dropped.Add(1)
		if err == nil {
			l.clients.Close(client, false)
		}
		return
	}
	if !l.awaitUse(ctx, client) {
		defer l.clients.Close(client, false)
		l.refuseConnection(raw, conn, client)
		return
	}
	raw.AtClose(func() { l.clients.Close(client, true) })
	l.knownSources.Add(raw.Source(), time.Now())
	select {
	case l.ready <- conn:
		l.accepted.Add(1)
	case <-ctx.Done():
		raw.Close()
	}
}

const (
	// quotaTimeout is how long a client waits that has as many connections as it may:
	// most commands take less.
	quotaTimeout      = 2 * time.Second
	quotaPollInterval = 10 * time.Millisecond
)

// awaitUse waits until a client may use one more connection.
func (l *Listener) awaitUse(ctx context.Context, client clientKey) bool {
	ctx, cancel := context.WithTimeout(ctx, quotaTimeout)
	defer cancel()
	for !l.clients.Use(client) {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(quotaPollInterval):
		}
	}
	return true
}

// refusalTimeout is how long a client may take to hear why there is no room for it.
const refusalTimeout = 5 * time.Second

// refuseConnection closes a connection of a client for which there is no room. If that will last, the client
// hears why, as the answer to its first call.
func (l *Listener) refuseConnection(raw *slots.Conn, conn *tls.Conn, client clientKey) {
	defer raw.Close()
	l.refused.Add(1)
	if l.clients.RefusalReason(client) == "" {
		return
	}
	ctx, cancel := context.WithTimeout(l.ctx, refusalTimeout)
	defer cancel()
	select {
	case l.refusedConns <- conn:
	case <-ctx.Done():
		return
	}
	select {
	case <-raw.Closed():
	case <-ctx.Done():
	}
}

// refusalListener has the connections of such clients.
type refusalListener struct{ *Listener }

func (l refusalListener) Accept() (net.Conn, error) { return l.nextConnection(l.refusedConns) }
func (l refusalListener) Close() error              { return nil }

func (l *Listener) refuseOverLimit(w http.ResponseWriter, r *http.Request) {
	why := l.clients.RefusalReason(callerOf(r))
	if why == "" {
		why = "this agent had no room for another connection: try again"
	}
	w.Header().Set("Connection", "close")
	Refuse(w, r, rpcauth.ResourceExhausted, why)
}

// drainAfterAlert lets the alert arrive by which TLS has refused a client. The client has sent its
// first request by then, and the kernel takes back what it has not delivered yet when a
// connection is closed with bytes unread. It takes farewellTimeout at most, and the
// connection still counts as unauthenticated.
func drainAfterAlert(raw *slots.Conn) {
	tcp, ok := raw.Conn.(*net.TCPConn)
	if !ok || tcp.CloseWrite() != nil || tcp.SetReadDeadline(time.Now().Add(drainTimeout)) != nil {
		return // it is closed already
	}
	_, _ = io.CopyN(io.Discard, tcp, MaxRequest)
}

// keyOf is the key of the certificate that the other end holds.
func keyOf(state tls.ConnectionState) (clientKey, error) {
	if len(state.PeerCertificates) == 0 {
		return clientKey{}, errNoKey
	}
	key, ok := state.PeerCertificates[0].PublicKey.(ed25519.PublicKey)
	if !ok || len(key) != ed25519.PublicKeySize {
		return clientKey{}, errNoKey
	}
	return clientKey(key), nil
}

var errNoKey = errors.New("no certificate with an Ed25519 key") // TLS has accepted no other
