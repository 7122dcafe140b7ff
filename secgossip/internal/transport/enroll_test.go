package transport

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// dialAsEnrollee sends a preamble and runs a TLS handshake without a client certificate.
func dialAsEnrollee(t *testing.T, c *cluster, b *node, preamble [wire.PreambleSize]byte) (*tls.Conn, net.Conn, error) {
	t.Helper()
	raw := dialFrom(t, c, "198.51.100.66", b)
	if _, err := raw.Write(preamble[:]); err != nil {
		t.Fatal(err)
	}
	conn := tls.Client(raw, pki.FirstContactTLS())
	return conn, raw, conn.HandshakeContext(t.Context())
}

// A host with an invitation is served. A preamble with one wrong bit gets no answer.
func TestEnrolleeIsServedWithoutACertificate(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		b := c.node("b")
		invited := [wire.PreambleSize]byte{1, 2, 3}
		b.matchInvitation = func(preamble [wire.PreambleSize]byte) EnrollHandler {
			if preamble != invited {
				return nil
			}
			return func(conn *tls.Conn) error {
				_, err := io.Copy(conn, io.LimitReader(conn, 5))
				return err
			}
		}
		b.start()
		conn, _, err := dialAsEnrollee(t, c, b, invited)
		if err != nil {
			t.Fatal(err)
		}
		if id, err := pki.IdentityOf(conn.ConnectionState().PeerCertificates[0], "demo"); err != nil || id.Name != "b" {
			t.Errorf("the keeper shows %v (%v)", id, err)
		}
		if _, err := conn.Write([]byte("hello")); err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(conn); err != nil || string(got) != "hello" {
			t.Errorf("got %q (%v)", got, err)
		}
		for i := range invited {
			almost := invited
			almost[i] ^= 0x80
			raw := dialFrom(t, c, "198.51.100.66", b)
			raw.Write(append(almost[:], clientHello(t)...))
			if got := readUntilClosed(raw); len(got.bytes) > 0 || got.duration > 0 {
				t.Errorf("byte %d: got %x after %v", i, got.bytes, got.duration)
			}
			raw.Close()
		}
		b.wantNoEffect("an enrollee, and unauthenticated peers")
	})
}

// Threat N08: an enrolling host cannot hold a connection beyond the timeouts.
func TestSilentEnrolleeIsCutOff(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		b := c.node("b")
		b.matchInvitation = func([wire.PreambleSize]byte) EnrollHandler {
			return func(conn *tls.Conn) error {
				_, err := io.ReadAll(conn)
				return err
			}
		}
		b.start()
		start := time.Now()
		conn, raw, err := dialAsEnrollee(t, c, b, [wire.PreambleSize]byte{})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(conn); len(got) > 0 || time.Since(start) != enrollTimeout {
			t.Errorf("got %x (%v) after %v", got, err, time.Since(start))
		}
		raw.Close()
		silent := dialFrom(t, c, "198.51.100.66", b)
		silent.Write(make([]byte, wire.PreambleSize))
		if got := readUntilClosed(silent); got.duration != enrollTimeout || len(got.bytes) > 0 {
			t.Errorf("before the handshake: got %x after %v", got.bytes, got.duration)
		}
		silent.Close()
	})
}
