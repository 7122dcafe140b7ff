package transport

import (
	"context"
	"crypto/tls"
	"io"
	"net/netip"
	"testing"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// pairWithExpiredNode returns a node a with an expired certificate, and a running node b that answers
// renewals.
func (c *cluster) pairWithExpiredNode() (a, b *node) {
	c.t.Helper()
	a = c.node("a")
	request, now := nodeRequest(a)
	request.Life = time.Hour
	a.identity = must(c.root.Node(request, now))(c.t)
	time.Sleep(2 * time.Hour)
	b = c.node("b")
	b.renewExpired = func(request []byte) ([]byte, error) { return append([]byte("for "), request...), nil }
	return a, b.start()
}

func (n *node) requestRenewal(ctx context.Context, at netip.AddrPort) ([]byte, error) {
	r := RenewalClient{Trust: n.c.trust(), Certificate: n.certificate, PreambleMAC: n.c.mac, Network: n.network}
	return r.RequestCertificate(ctx, at, []byte("a"))
}

func TestExpiredNodeCanRequestARenewal(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pairWithExpiredNode()
		before := b.Counters()
		if got, err := a.requestRenewal(t.Context(), b.addr); err != nil || string(got) != "for a" {
			t.Errorf("got %q (%v)", got, err)
		}
		b.wantCounts("a node that returns", before, map[string]uint64{"streams_refused": 1})
		b.renewExpired = nil
		b.restart()
		if got, err := a.requestRenewal(t.Context(), b.addr); err == nil {
			t.Errorf("from a node that hears none: got %q", got)
		}
	})
}

// Threat K15: an expired certificate allows only a renewal, and only together with its key.
func TestExpiredNodeGetsNothingElse(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pairWithExpiredNode()
		thief := func() (*tls.Certificate, error) {
			return &tls.Certificate{Certificate: a.identity.Chain, PrivateKey: c.node("thief").signingKey}, nil
		}
		for name, own := range map[string]func() (*tls.Certificate, error){"with its key": a.certificate, "with another": thief} {
			for _, kind := range []wire.FrameType{wire.FrameHello, wire.FrameSecretRequest, wire.FramePacket} {
				conn := dialFrom(t, c, "198.51.100.66", b)
				if _, err := conn.Write(b.validPreamble()); err != nil {
					t.Fatal(err)
				}
				secured := tls.Client(conn, c.trust().ClientTLS(own, "b", time.Now))
				err := secured.Handshake()
				if err == nil {
					err = wire.WriteFrame(secured, kind, make([]byte, 40))
				}
				if got, _ := io.ReadAll(secured); len(got) > 0 {
					t.Errorf("%s, a frame of type %d is answered by %x (%v)", name, kind, got, err)
				}
			}
		}
		// A valid credential in the record does not make up for the expired certificate.
		a.identity.Credential = must(c.root.Node(nodeRequest(a)))(t).Credential
		a.start().addPeers(b)
		if state, err := a.Sync(t.Context(), b.address()); err == nil {
			t.Errorf("it syncs: %+v", state)
		}
		if b.roster.Get("a") != nil || len(b.ledger.servedSecrets) > 0 {
			t.Error("b took a for a member")
		}
	})
}
