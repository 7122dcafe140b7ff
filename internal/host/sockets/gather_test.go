package sockets

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// recordingConn is a connection that records its writes, and answers each read after a round trip.
type recordingConn struct {
	net.Conn
	roundTrip time.Duration

	mu     sync.Mutex
	writes []string
	err    error
}

func (c *recordingConn) Read(b []byte) (int, error) {
	time.Sleep(c.roundTrip)
	return len(b), nil
}

func (c *recordingConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return 0, c.err
	}
	c.writes = append(c.writes, string(b))
	return len(b), nil
}

func (c *recordingConn) takeWrites() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	writes := c.writes
	c.writes = nil
	return writes
}

// greet returns a connection after its first exchange. A nil state stands for a system without TCP_INFO.
func greet(t *testing.T, roundTrip time.Duration, state *sendState) (*GatheringConn, *recordingConn) {
	t.Helper()
	inner := &recordingConn{roundTrip: roundTrip}
	conn := &GatheringConn{Conn: inner, readState: func() (sendState, bool) {
		if state == nil {
			return sendState{}, false
		}
		return *state, true
	}}
	write(t, conn, "hello")
	if got := inner.takeWrites(); len(got) != 1 {
		t.Fatalf("the first write has sent %q, expected it at once", got)
	}
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	return conn, inner
}

func write(t *testing.T, conn net.Conn, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if n, err := conn.Write([]byte(part)); n != len(part) || err != nil {
			t.Fatalf("wrote %d of %d bytes: %v", n, len(part), err)
		}
	}
}

func TestOnlyFarWritesWait(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name      string
		roundTrip time.Duration
		state     *sendState
		wait      time.Duration
	}{
		{"near", 79 * ms, nil, 0},
		{"far", 250 * ms, nil, 3 * ms},
		{"very far", 5000 * ms, nil, 10 * ms},
		{"near but busy", 900 * ms, &sendState{minRoundTrip: ms}, 0},
		{"far with a lost hello", 1250 * ms, &sendState{minRoundTrip: 250 * ms}, 3 * ms},
		{"far with a backlog", 250 * ms, &sendState{minRoundTrip: 250 * ms, hasBacklog: true}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				conn, inner := greet(t, c.roundTrip, c.state)
				for range 2 {
					write(t, conn, "a", "b")
					want := []string{"a", "b"}
					if c.wait > 0 {
						time.Sleep(c.wait - 1)
						write(t, conn, "c") // must not extend the wait
						if got := inner.takeWrites(); got != nil {
							t.Fatalf("sent %q within %v, expected nothing", got, c.wait)
						}
						time.Sleep(time.Nanosecond)
						synctest.Wait()
						want = []string{"abc"}
					}
					if got := inner.takeWrites(); !slices.Equal(got, want) {
						t.Fatalf("sent %q after %v, expected %q", got, c.wait, want)
					}
				}
			})
		})
	}
}

func TestLargeWriteFollowsPendingBytesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, inner := greet(t, time.Second, nil)
		large := strings.Repeat("x", maxGathered)
		write(t, conn, "a", large)
		if got := strings.Join(inner.takeWrites(), ""); got != "a"+large {
			t.Errorf("sent %d bytes that begin with %.3q, expected %d that begin with a", len(got), got, 1+len(large))
		}
	})
}

func TestNextWriteReportsAFailedFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, inner := greet(t, time.Second, nil)
		inner.err = os.ErrDeadlineExceeded
		write(t, conn, "a")
		time.Sleep(time.Second)
		if n, err := conn.Write([]byte("b")); n != 0 || !errors.Is(err, inner.err) {
			t.Fatalf("wrote %d bytes with the error %v, expected none and %v", n, err, inner.err)
		}
		inner.err = nil
		write(t, conn, "c")
		if got := strings.Join(inner.takeWrites(), ""); got != "ac" {
			t.Errorf("sent %q, expected %q", got, "ac")
		}
	})
}

// newFarPair returns both ends of a TCP connection. The first end treats its peer as far.
func newFarPair(t *testing.T) (*GatheringConn, net.Conn) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	peer, err := Dial(t.Context(), "tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { peer.Close() })
	accepted, err := GatheringListener{listener}.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { accepted.Close() })
	conn := accepted.(*GatheringConn)
	conn.roundTrip.Store(int64(time.Second))
	readState := conn.readState
	conn.readState = func() (sendState, bool) {
		state, isKnown := readState()
		state.minRoundTrip = time.Second
		return state, isKnown
	}
	return conn, peer
}

func TestClosingSendsPendingBytes(t *testing.T) {
	for name, closeConn := range map[string]func(*GatheringConn) error{
		"Close": (*GatheringConn).Close, "CloseWrite": (*GatheringConn).CloseWrite,
	} {
		t.Run(name, func(t *testing.T) {
			conn, peer := newFarPair(t)
			var want []byte
			for i, size := range []int{1, 40, maxGathered, 3, 7} {
				part := bytes.Repeat([]byte{byte(i)}, size)
				want = append(want, part...)
				write(t, conn, string(part))
			}
			if err := errors.Join(conn.SetWriteDeadline(time.Now()), closeConn(conn)); err != nil { // as crypto/tls does
				t.Fatal(err)
			}
			if got, err := io.ReadAll(peer); err != nil || !bytes.Equal(got, want) {
				t.Errorf("the peer has %d bytes, expected %d in order: %v", len(got), len(want), err)
			}
			if _, err := conn.Write([]byte("late")); err == nil {
				t.Error("a later write has succeeded, expected an error")
			}
		})
	}
}

func TestCloseInterruptsABlockedWrite(t *testing.T) {
	conn, peer := newFarPair(t)
	result := make(chan error)
	go func() {
		_, err := conn.Write(make([]byte, 64<<20))
		result <- err
	}()
	if _, err := peer.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	if err := conn.Close(); err != nil {
		t.Errorf("Close returned %v, expected nil", err)
	}
	if err := <-result; !errors.Is(err, net.ErrClosed) {
		t.Errorf("the write returned %v, expected %v", err, net.ErrClosed)
	}
}

func TestCloseGivesUpABlockedFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner, peer := net.Pipe()
		defer peer.Close()
		conn := &GatheringConn{Conn: inner, readState: func() (sendState, bool) { return sendState{}, false }}
		conn.roundTrip.Store(int64(time.Second))
		write(t, conn, "a")
		begun := time.Now()
		if err := conn.Close(); !errors.Is(err, io.ErrClosedPipe) || time.Since(begun) != closeTimeout {
			t.Errorf("Close returned %v after %v, expected a failure after %v", err, time.Since(begun), closeTimeout)
		}
	})
}
