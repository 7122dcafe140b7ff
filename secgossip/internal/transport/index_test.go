package transport

import (
	"net"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

func TestDiallerSendsOnlyTheRecordsThatAreNotInTheIndex(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		a.addPeers(c.node("new").start())
		peerItems := itemSet{}
		peerItems.addEntries(b.listIndexEntries(wire.PurposeEpoch))
		here, there := net.Pipe()
		defer here.Close()
		go func() { _ = a.sendMembership(there, nil, peerItems) }()
		if got := must(b.receiveMembership(here))(t); len(got) != 1 {
			t.Errorf("got %d records, want only the new record", len(got))
		}
	})
}

// sendIndex begins a sync for gossip with any body of a FrameRevocationDigest, and sends no membership data.
func (n *node) sendIndex(to *node, body []byte) net.Conn {
	conn := n.handshakeWith(to)
	n.sendHello(conn, n.newHello(wire.PurposeGossip))
	n.readHello(conn, pki.Identity{Name: to.name, Key: to.publicKey()})
	wire.ReadFrame(conn, wire.FrameRevocationDigest)
	n.compareTrustLists(conn)
	wire.WriteFrame(conn, wire.FrameRevocationDigest, body)
	writeMembership(conn, nil, nil, nil)
	return conn
}

// The liar lists all records, all claims and the revocation. The honest member dials later, with an empty index.
func TestFalseIndexWithholdsNoRevocationAndHarmsOnlyItsSender(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, liar, honest := c.node("a").start(), c.node("liar").start(), c.node("honest").start()
		revocation := []byte("a revocation")
		a.parts.Revocations.Learn([][]byte{revocation})
		a.filter.SignFirstClaim([wire.TagsDigestSize]byte{})
		a.addPeers(liar)
		everything := append(a.listIndexEntries(wire.PurposeGossip), wire.NewIndexEntry(revocation))
		for _, peer := range []struct {
			*node
			entries   []wire.IndexEntry
			wantItems bool
		}{{liar, everything, false}, {honest, nil, true}} {
			x := peer.node
			conn := x.sendIndex(a, wire.SyncIndex{Entries: peer.entries}.Append(nil))
			records := must(x.receiveMembership(conn))(t)
			wire.WriteFrame(conn, wire.FrameClaims, make([]byte, 32))
			x.sendStatements(conn)
			claims := must(readMessage(conn, wire.FrameClaims, "claims", wire.ParseClaims))(t)
			conn.Close()

			hasRecord := len(records) > 0
			hasClaim := slices.ContainsFunc(claims.Items, wire.IsClaim)
			if hasRecord != peer.wantItems || hasClaim != peer.wantItems {
				t.Errorf("%s got records: %t, and claims: %t; want %t", peer.name, hasRecord, hasClaim, peer.wantItems)
			}
			if got := x.parts.Revocations.Revocations(); len(got) != 1 {
				t.Errorf("%s got the revocations %q, want %q", peer.name, got, revocation)
			}
		}
	})
}

func TestIndexWithAPartialEntryIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, x := c.node("a").start(), c.node("x").start()
		conn := x.sendIndex(a, make([]byte, 32+wire.IndexEntrySize-1))
		defer conn.Close()
		if records, err := x.receiveMembership(conn); err == nil {
			t.Errorf("got %d records, want a refusal", len(records))
		}
		synctest.Wait()
		a.wantCounts("a partial entry", nil, map[string]uint64{"streams_refused": 1})
	})
}
