package rpc

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// pipeListener is an in-memory net.Listener for tests in virtual time.
type pipeListener struct {
	conns  chan net.Conn
	doneCh chan struct{}
}

func (p pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.doneCh:
		return nil, net.ErrClosed
	}
}

func (p pipeListener) Close() error   { close(p.doneCh); return nil }
func (p pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

// pipeEnd is the server end of a pipe, with a fake remote address.
type pipeEnd struct {
	net.Conn
	source netip.Addr
}

func (e pipeEnd) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(e.source, 1))
}

// testListener is a Listener in a synctest bubble, with helpers to connect to it.
type testListener struct {
	*Listener
	agent
	t             *testing.T
	pipes         pipeListener
	acceptedConns []net.Conn // connections that Accept returned
	ends          []net.Conn // client ends that dial returned
}

// inBubble runs a scenario with a testListener in virtual time, and checks that no connection leaks.
func inBubble(t *testing.T, story func(t *testing.T, q *testListener)) {
	t.Helper()
	outside := newAgent()
	synctest.Test(t, func(t *testing.T) {
		q := &testListener{agent: *outside, t: t, pipes: pipeListener{make(chan net.Conn), make(chan struct{})}}
		q.Listener = NewListener(q.pipes, q.serverTLS(), slog.Default())
		served := make(chan struct{})
		go func() {
			defer close(served)
			for {
				conn, err := q.Accept()
				if err != nil {
					return
				}
				q.acceptedConns = append(q.acceptedConns, conn)
			}
		}()
		story(t, q)
		q.Close()
		<-served
		for _, conn := range q.acceptedConns {
			conn.(*tls.Conn).NetConn().Close()
		}
		for _, conn := range q.ends {
			conn.Close()
		}
		if got := q.Counters()["connections"]; got != 0 || q.pool.InUse() != 0 {
			t.Errorf("%d connections and %d places are taken at the end", got, q.pool.InUse())
		}
	})
}

// dial opens a connection from the given source address.
func (q *testListener) dial(from string) net.Conn {
	here, there := net.Pipe()
	q.pipes.conns <- pipeEnd{there, netip.MustParseAddr(from)}
	synctest.Wait()
	q.ends = append(q.ends, here)
	return here
}

// connectAs connects as the named client and reports whether the listener accepted the connection.
func (q *testListener) connectAs(name, from string) (*tls.Conn, bool) {
	q.t.Helper()
	before := q.acceptedCount.Load()
	config, _ := q.credentials(q.t, name, "admin")
	raw := q.dial(from)
	conn := tls.Client(raw, config)
	if err := conn.Handshake(); err != nil {
		return nil, false
	}
	synctest.Wait()
	return conn, q.acceptedCount.Load() == before+1
}

// readUntilClosed returns the data that conn receives until it is closed, and the elapsed time.
func readUntilClosed(conn net.Conn) (got []byte, after time.Duration) {
	start := time.Now()
	got, _ = io.ReadAll(conn)
	return got, time.Since(start)
}

// Threats N07, N08: a peer that does not authenticate is disconnected in time. The lengths that it announces
// neither extend the wait nor allocate memory.
func TestUnauthenticatedConnectionsAreClosedInTime(t *testing.T) {
	hello := clientHello(t)
	inBubble(t, func(t *testing.T, q *testListener) {
		for claim, test := range map[string]struct {
			says  []byte
			after time.Duration
		}{
			"nothing":                         {nil, handshakeTimeout},
			"one byte":                        {[]byte{22}, handshakeTimeout},
			"half a hello":                    {hello[:100], handshakeTimeout},
			"a hello and then nothing":        {hello, handshakeTimeout},
			"a record that does not come":     {[]byte{22, 3, 1, 0x40, 0}, handshakeTimeout},
			"a message of 16 MiB":             {[]byte{22, 3, 1, 0, 4, 1, 0xff, 0xff, 0xff}, 0},
			"64 kB, of which a part comes":    {longHello(64_000)[:60_000], 0},
			"HTTP without TLS":                {[]byte("GET / HTTP/1.1\r\nHost: a\r\n\r\n"), 0},
			"a body of 20 MB without TLS":     {[]byte("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 20000000\r\n\r\n"), 0},
			"a memberlist push/pull of 20 MB": {append([]byte{6, 1, 0x31, 0x2d, 0}, make([]byte, 100)...), 0},
		} {
			before := q.droppedCount.Load()
			conn := q.dial("192.0.2.1")
			go conn.Write(test.says)
			if got, after := readUntilClosed(conn); after != test.after || len(got) > 7 && claim != "a hello and then nothing" {
				t.Errorf("%s: closed after %v with %d bytes, want it after %v", claim, after, len(got), test.after)
			}
			synctest.Wait()
			if got := q.droppedCount.Load() - before; got != 1 {
				t.Errorf("%s: %d strangers are counted, want 1", claim, got)
			}
		}
	})
}

// longHello returns a ClientHello message with a body of size bytes, split into records of 16 KiB.
func longHello(size int) (all []byte) {
	body := append([]byte{1, 0, byte(size >> 8), byte(size)}, make([]byte, size)...)
	for len(body) > 0 {
		n := min(len(body), 1<<14)
		all = append(all, 22, 3, 1, byte(n>>8), byte(n))
		all = append(all, body[:n]...)
		body = body[n:]
	}
	return all
}

// Threat N08: unauthenticated connections are limited per source and in total. A client can still connect,
// even from the attacker's address.
func TestClientConnectsDuringConnectionFlood(t *testing.T) {
	hello := clientHello(t)
	for claim, test := range map[string]struct {
		from func(i int) string
		says []byte
		most int
	}{
		"silent, from everywhere":           {sourceAddr, nil, maxUnauthenticated - reservedForKnownSources},
		"a hello each, from everywhere":     {sourceAddr, hello, maxUnauthenticated - reservedForKnownSources},
		"silent, from the client's address": {func(int) string { return "192.0.2.1" }, nil, slotsPerSource},
		"a hello each, from its address":    {func(int) string { return "192.0.2.1" }, hello, slotsPerSource},
	} {
		inBubble(t, func(t *testing.T, q *testListener) {
			for i := range 4 * maxUnauthenticated {
				conn := q.dial(test.from(i))
				go conn.Write(test.says)
				synctest.Wait()
				if got := q.pool.InUse(); got > test.most {
					t.Fatalf("%s: %d places are taken, want at most %d", claim, got, test.most)
				}
			}
			if got := q.pool.InUse(); got != test.most {
				t.Errorf("%s: %d places are taken, want %d", claim, got, test.most)
			}
			for range 3 {
				if _, ok := q.connectAs("ops", "192.0.2.1"); !ok {
					t.Errorf("%s: the client is not let in", claim)
				}
			}
		})
	}
}

// sourceAddr returns one of 100 different source addresses.
func sourceAddr(i int) string { return fmt.Sprintf("198.51.100.%d", i%100) }

// A connection that has sent a ClientHello outlasts silent connections from the same address.
func TestSilentConnectionsAreEvictedFirst(t *testing.T) {
	hello := clientHello(t)
	inBubble(t, func(t *testing.T, q *testListener) {
		first := q.dial("192.0.2.1")
		go first.Write(hello)
		synctest.Wait()
		for range 3 * slotsPerSource {
			q.dial("192.0.2.1")
		}
		if _, after := readUntilClosed(first); after != handshakeTimeout {
			t.Errorf("it was closed after %v, want %v", after, handshakeTimeout)
		}
	})
}

// A source that has authenticated before gets a slot that unknown sources cannot take.
func TestKnownSourceGetsReservedSlot(t *testing.T) {
	inBubble(t, func(t *testing.T, q *testListener) {
		if _, ok := q.connectAs("ops", "192.0.2.1"); !ok {
			t.Fatal("the client is not let in")
		}
		for i := range maxUnauthenticated {
			q.dial(sourceAddr(i))
		}
		before := q.droppedCount.Load()
		q.dial("192.0.2.1")
		if got := q.droppedCount.Load(); got != before || q.pool.InUse() != maxUnauthenticated-reservedForKnownSources+1 {
			t.Errorf("%d had to make room for it, %d places are taken", got-before, q.pool.InUse())
		}
		for i := range maxUnauthenticated {
			q.dial(sourceAddr(i))
		}
		if got := q.pool.InUse(); got != maxUnauthenticated-reservedForKnownSources+1 {
			t.Errorf("%d places are taken after more came", got)
		}
	})
}

// readRefusal connects as a client that must be refused, sends a request, and returns the response.
func (q *testListener) readRefusal(name, from string) string {
	q.t.Helper()
	conn, ok := q.connectAs(name, from)
	if ok || conn == nil {
		q.t.Fatalf("%s is let in: %t", name, ok)
	}
	go io.WriteString(conn, "POST / HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\nContent-Length: 0\r\n\r\n")
	got, _ := io.ReadAll(conn)
	return string(got)
}

// Threat K07: one client cannot occupy all connections. During lasting congestion, a refused client receives
// the reason. During a burst, its connection is closed so that it redials.
func TestConnectionsOfClientsAreBounded(t *testing.T) {
	inBubble(t, func(t *testing.T, q *testListener) {
		for i := range connectionsPerClient {
			if _, ok := q.connectAs("one", sourceAddr(i)); !ok {
				t.Fatalf("connection %d is refused", i+1)
			}
		}
		if got := q.readRefusal("one", "192.0.2.1"); got != "" {
			t.Errorf("one more, in a rush, hears %q", got)
		}
		time.Sleep(congestionDelay)
		if got := q.readRefusal("one", "192.0.2.1"); !strings.Contains(got, "429 ") || !strings.Contains(got, "this client has 24 connections") {
			t.Errorf("one more, later, hears %q", got)
		}
		for i := connectionsPerClient; i < maxConnections-maxReserved; i++ {
			if _, ok := q.connectAs(fmt.Sprint("other-", i/(connectionsPerClient/2)), sourceAddr(i)); !ok {
				t.Fatalf("connection %d of all is refused", i+1)
			}
		}
		time.Sleep(congestionDelay)
		if got := q.readRefusal("other-2", "192.0.2.1"); !strings.Contains(got, "this agent has 96 connections") {
			t.Errorf("a client with many gets one of the last places, and hears %q", got)
		}
		for i := range maxReserved {
			if _, ok := q.connectAs(fmt.Sprint("new-", i/fewConnections), sourceAddr(i)); !ok {
				t.Fatalf("connection %d of the last is refused", i+1)
			}
		}
		if got := q.readRefusal("late", "192.0.2.1"); got != "" {
			t.Errorf("one more than there are, in a rush, hears %q", got)
		}
		time.Sleep(congestionDelay)
		if got := q.readRefusal("late", "192.0.2.1"); !strings.Contains(got, "429 ") || !strings.Contains(got, "this agent has 128 connections") {
			t.Errorf("one more than there are, later, hears %q", got)
		}
		if got := q.Counters(); got["connections"] != maxConnections || got["connections_refused"] != 5 || got["strangers_dropped"] != 0 {
			t.Errorf("counters: %v", got)
		}
		// Closing a connection frees its slot.
		q.acceptedConns[0].(*tls.Conn).NetConn().Close()
		synctest.Wait()
		if _, ok := q.connectAs("late", "192.0.2.1"); !ok {
			t.Error("when one has gone, nobody is let in")
		}
	})
}

// If a script runs many commands at once, its waiting connections must not delay other clients at the same
// address.
func TestClientOverItsQuotaDoesNotDelayOthers(t *testing.T) {
	inBubble(t, func(t *testing.T, q *testListener) {
		for i := range connectionsPerClient {
			q.connectAs("one", sourceAddr(i))
		}
		for range slotsPerSource {
			q.connectAs("one", "192.0.2.1")
		}
		begun := time.Now()
		if _, ok := q.connectAs("other", "192.0.2.1"); !ok || time.Since(begun) > 0 {
			t.Errorf("another client is let in: %t, after %v; want it at once", ok, time.Since(begun))
		}
	})
}

// This test uses real sockets and both HTTP versions. Calls succeed during a flood of unauthenticated
// connections, and no goroutine leaks.
func TestCallsAreAnsweredDuringConnectionFlood(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	t.Run("crowd", func(t *testing.T) {
		a := startAgent(t)
		var crowd []net.Conn
		for i := range 300 {
			dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 1, byte(i%100+1))}}
			if i%2 == 0 {
				dialer.LocalAddr = nil // use the same source address as the clients
			}
			conn, err := dialer.Dial("tcp", a.addr)
			if errors.Is(err, os.ErrPermission) || err != nil && i == 1 {
				missing.Skipf(t, "one loopback address only: %v", err)
			}
			crowd = append(crowd, must(conn, err))
		}
		client := a.client(t, "ops", "admin")
		if _, err := client.ListKeys(t.Context(), &secgossipv1.ListKeysRequest{}); err != nil {
			t.Errorf("a call: %v", err)
		}
		for _, http2 := range []bool{false, true} {
			resp := a.post(t, http2, secgossipv1connect.AgentServiceListKeysProcedure, "application/json", "{}", "keys:read")
			if resp.StatusCode != 200 || (resp.ProtoMajor == 2) != http2 {
				t.Errorf("a call by HTTP/%d: %s", resp.ProtoMajor, resp.Status)
			}
		}
		if got := a.listener.pool.InUse(); got > maxUnauthenticated {
			t.Errorf("%d places are taken, want at most %d", got, maxUnauthenticated)
		}
		if got := a.listener.Counters()["strangers_dropped"]; got < 300-maxUnauthenticated {
			t.Errorf("%d of 300 strangers are gone, want all but %d", got, maxUnauthenticated)
		}
		for _, conn := range crowd {
			conn.Close()
		}
	})
}

// Close aborts handshakes and closes connections that Accept has not returned.
func TestCloseWaitsForHandshakes(t *testing.T) {
	outside := newAgent()
	synctest.Test(t, func(t *testing.T) {
		q := &testListener{agent: *outside, t: t, pipes: pipeListener{make(chan net.Conn), make(chan struct{})}}
		q.Listener = NewListener(q.pipes, q.serverTLS(), slog.Default())
		first := make(chan net.Conn)
		go func() {
			conn, _ := q.Accept()
			first <- conn
		}()
		silent := q.dial("192.0.2.1")
		q.connectAs("ops", "192.0.2.2")
		accepted := <-first
		untaken, _ := q.connectAs("ops", "192.0.2.2")
		start := time.Now()
		q.Close()
		for what, conn := range map[string]net.Conn{"a silent one": silent, "one that nobody took": untaken.NetConn()} {
			if got, _ := readUntilClosed(conn); len(got) != 0 || !time.Now().Equal(start) {
				t.Errorf("%s got %x after %v", what, got, time.Since(start))
			}
		}
		if got := q.Counters()["connections"]; got != 1 {
			t.Errorf("%d connections are open, want the one that was taken", got)
		}
		accepted.(*tls.Conn).NetConn().Close()
		if _, err := q.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept after Close: %v", err)
		}
	})
}

// clientHello returns the first message of a TLS handshake.
func clientHello(t *testing.T) []byte {
	t.Helper()
	here, there := net.Pipe()
	defer there.Close()
	go tls.Client(here, &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13}).Handshake()
	buffer := make([]byte, 4096)
	n, err := there.Read(buffer)
	if err != nil {
		t.Fatal(err)
	}
	return buffer[:n]
}
