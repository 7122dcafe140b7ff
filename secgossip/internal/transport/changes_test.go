package transport

import (
	"crypto/ed25519"
	"crypto/tls"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/seal"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// These tests show that changes of certificates, root certificates and revocations apply without a restart.

// Node a is revoked, but CutOffRevoked is not called at b. The periodic check cuts a off within a minute.
// After the revocation is lifted, a is accepted again with its old replay window.
func TestRevokedPeerIsCutOffWithinAMinute(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		a.sendByFallback(a.sessions.get("b"), wire.PacketGossip, must(wire.Gossip{Packet: ackOf(1)}.Append(nil))(t))
		record := c.recordDatagrams()
		a.gossip(b, ackOf(2))
		if got := len(b.takeDelivered()); got != 2 {
			t.Fatalf("%d packets arrived before, want 2", got)
		}
		b.config.Trust.SetRevoked(func(_ pki.Kind, name pki.Name, _ ed25519.PublicKey, _ time.Time) bool { return name == "a" })
		if _, err := a.Sync(t.Context(), b.address()); err == nil {
			t.Error("b takes a stream at once after the revocation")
		}
		if _, err := b.Sync(t.Context(), a.address()); !errors.Is(err, pki.ErrRevoked) {
			t.Errorf("b dials a: got %v, want ErrRevoked", err)
		}
		synctest.Sleep(credentialCheckInterval)
		if got := b.countStreams(); got != 0 {
			t.Errorf("%d streams with a are still open", got)
		}
		before := b.Counters()
		a.gossip(b, ackOf(3))
		b.wantCounts("a packet of a's", before, map[string]uint64{"drop_sender": 1})
		if _, err := b.WriteToAddress(ackOf(1), a.address()); err == nil {
			t.Error("b sends to a")
		}

		b.config.Trust.SetRevoked(nil)
		synctest.Sleep(credentialCheckInterval)
		a.gossip(b, ackOf(4))
		if got := len(b.takeDelivered()); got != 1 {
			t.Errorf("%d packets arrived after it was taken back, want 1", got)
		}
		before = b.Counters()
		for _, d := range (*record)[:1] {
			b.inject(d.Data, d.From)
		}
		b.wantCounts("a packet from before", before, map[string]uint64{"drop_replay": 1})
		if b.countLogLines("peer rejected") != 1 || b.countLogLines("peer accepted again") != 1 || b.countLogLines("\n")-b.countLogLines("unauthenticated traffic rejected") != 2 {
			t.Errorf("b logged\n%s", b.log.String())
		}
	})
}

// Threat K15: CutOffRevoked immediately closes the streams of the revoked node, and no other streams.
func TestRevocationClosesStreamsAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		d := c.node("d").start().addPeers(b)
		b.addPeers(d)
		for _, n := range []*node{a, d} {
			conn := must(n.DialAddressTimeout(b.address(), time.Second))(t)
			defer conn.Close()
			defer (<-b.StreamCh()).Close()
		}
		dialled := must(b.DialAddressTimeout(a.address(), time.Second))(t)
		defer dialled.Close()
		defer (<-a.StreamCh()).Close()
		if got := len(b.openConns.conns); got != 3 {
			t.Fatalf("%d streams are open, want 3", got)
		}
		b.config.Trust.SetRevoked(func(_ pki.Kind, name pki.Name, _ ed25519.PublicKey, _ time.Time) bool { return name == "a" })
		b.CutOffRevoked()
		if _, err := dialled.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
			t.Errorf("reading from a's stream: %v, want that it is closed", err)
		}
		closed := 0
		for conn, peer := range b.openConns.conns {
			if _, err := conn.Write(nil); err != nil {
				closed++
			} else if peer != nil && peer.Subject.CommonName == "a" {
				t.Error("a stream of a's is open")
			}
		}
		if closed != 2 {
			t.Errorf("%d streams are closed, want a's two", closed)
		}
		before := b.Counters()
		a.gossip(b, ackOf(3))
		b.wantCounts("a packet of a's", before, map[string]uint64{"drop_sender": 1})
	})
}

// plainConn is a connection without TLS, so it cannot export a mask.
type plainConn struct{ net.Conn }

func (plainConn) ConnectionState() tls.ConnectionState { return tls.ConnectionState{} }

// The stream was opened before the revocation.
func TestNoSecretIsServedAfterARevocationDuringTheSync(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		ours, theirs := net.Pipe()
		defer ours.Close()
		defer theirs.Close()
		b.config.Trust.SetRevoked(func(_ pki.Kind, name pki.Name, _ ed25519.PublicKey, _ time.Time) bool { return name == "a" })
		go wire.WriteFrame(theirs, wire.FrameSecretRequest, wire.SecretRequest{Number: 1}.Append(nil))
		if _, err := b.serveEpochs(plainConn{ours}, b.peerOf(a)); !errors.Is(err, pki.ErrRevoked) {
			t.Errorf("got %v, want ErrRevoked", err)
		}
		if len(b.ledger.servedSecrets) != 0 {
			t.Error("a secret was handed out")
		}
	})
}

// The node needs no restart, because the new credential has the same key.
func TestExpiredNodeIsAcceptedAgainAfterARenewal(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.node("a"), c.node("b").start()
		request, now := nodeRequest(a)
		request.Life = pki.MinLife
		a.identity = must(c.root.Node(request, now))(t)
		a.start().addPeers(b)
		b.addPeers(a)
		a.gossip(b, ackOf(1))
		synctest.Sleep(pki.MinLife + pki.Tolerance + credentialCheckInterval)
		a.gossip(b, ackOf(2))
		if got := len(b.takeDelivered()); got != 1 {
			t.Errorf("%d packets arrived, want the one from before the end", got)
		}
		a.identity = must(c.root.Node(nodeRequest(a)))(t)
		must(b.roster.Admit(a.publishRecord(func(*wire.Record) {}), time.Now()))(t)
		a.gossip(b, ackOf(3))
		if got := len(b.takeDelivered()); got != 1 {
			t.Errorf("%d packets arrived after the renewal, want 1", got)
		}
		if _, err := a.Sync(t.Context(), b.address()); err != nil {
			t.Errorf("a stream after the renewal: %v", err)
		}
	})
}

func TestEveryHandshakeUsesTheCurrentCertificateAndRoots(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		sync := func() error {
			_, err := a.Sync(t.Context(), b.address())
			return err
		}
		if err := sync(); err != nil {
			t.Fatal(err)
		}
		// Node a gets a certificate from a root key that b does not trust.
		next := newCluster(t, "demo")
		ours := a.identity
		theirs := must(next.root.Node(nodeRequest(a)))(t)
		a.identity = &pki.Issued{Chain: theirs.Chain, Credential: ours.Credential}
		if err := sync(); err == nil {
			t.Error("b takes a certificate of a root it does not know")
		}
		// Both nodes now trust that root key.
		both := append(append([]byte{}, c.bundle...), next.bundle...)
		for _, n := range []*node{a, b} {
			if err := n.config.Trust.Replace(both); err != nil {
				t.Fatal(err)
			}
		}
		if err := sync(); err != nil {
			t.Errorf("with both roots: %v", err)
		}
		if err := b.config.Trust.Replace(c.bundle); err != nil {
			t.Fatal(err)
		}
		if err := sync(); err == nil {
			t.Error("b still takes a certificate of a root that is gone")
		}
		a.identity = ours
		if err := sync(); err != nil {
			t.Errorf("with the certificate as it was: %v", err)
		}
	})
}

// A new epoch derives receivers for all peers, except for peers that are cut off.
func TestRevokedPeerStaysCutOffInANewEpoch(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		b.config.Trust.SetRevoked(func(_ pki.Kind, name pki.Name, _ ed25519.PublicKey, _ time.Time) bool { return name == "a" })
		b.CutOffRevoked()
		both := map[uint64]seal.EpochSecret{1: c.epoch, 2: epochSecret{2}}
		a.SetEpochs(2, both)
		b.SetEpochs(2, both)
		before := b.Counters()
		a.gossip(b, ackOf(1))
		b.wantCounts("a packet in the new epoch", before, map[string]uint64{"drop_sender": 1})
	})
}

// The connections close without waiting for the next packet or the idle timeout.
func TestFallbacksOfACutOffPeerCloseAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		a.sendByFallback(a.sessions.get("b"), wire.PacketGossip, must(wire.Gossip{Packet: ackOf(1)}.Append(nil))(t))
		synctest.Wait()
		if b.countStreams() == 0 {
			t.Fatal("no fallback connection is open")
		}
		b.config.Trust.SetRevoked(func(_ pki.Kind, name pki.Name, _ ed25519.PublicKey, _ time.Time) bool { return name == "a" })
		b.sessions.cutOffRevoked()
		synctest.Wait()
		if got := b.countStreams(); got != 0 {
			t.Errorf("%d streams with a are still open", got)
		}
	})
}
