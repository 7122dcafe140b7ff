package transport

import (
	"context"
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// rejectingNetwork is a network in which a firewall can reject all connections of a host.
type rejectingNetwork struct {
	Network
	isRejecting atomic.Bool
}

func (n *rejectingNetwork) Dial(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	if n.isRejecting.Load() {
		return nil, syscall.ECONNREFUSED
	}
	return n.Network.Dial(ctx, to)
}

// pairWithFirewall starts two nodes with a firewall for the connections from a to b. The nodes have not met yet.
func (c *cluster) pairWithFirewall() (a, b *node, firewall *rejectingNetwork) {
	a, b = c.node("a"), c.node("b")
	firewall = &rejectingNetwork{Network: a.network}
	a.network = firewall
	return a.start(), b.start(), firewall
}

func TestRefusalsOfAHostThatNeverAcceptedAreNoCrash(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, firewall := c.pairWithFirewall()
		firewall.isRejecting.Store(true)
		a.addPeers(b)
		synctest.Wait()
		if a.RefusesConnections(t.Context(), a.peerOf(b)) {
			t.Error("the rejections of the firewall count as a crash, want that they do not")
		}
	})
}

func TestRefusalsOfAHostThatStillSendsPacketsAreNoCrash(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, firewall := c.pairWithFirewall()
		a.addPeers(b)
		b.addPeers(a)
		time.Sleep(time.Second)
		firewall.isRejecting.Store(true)
		if !a.RefusesConnections(t.Context(), a.peerOf(b)) {
			t.Error("the first refusal does not count as a crash, want that it does")
		}
		time.Sleep(time.Second)
		b.gossip(a, aliveOf(c, b.name))
		if a.RefusesConnections(t.Context(), a.peerOf(b)) {
			t.Error("a refusal counts as a crash after a packet of the host, want that it does not")
		}
	})
}

func TestPortCheckIsNoUnauthenticatedTraffic(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.node("a").start(), c.node("b").start()
		before := b.Counters()
		a.addPeers(b)
		synctest.Wait()
		if !a.sessions.get(b.name).isPortOpen() {
			t.Error("the port of b counts as closed, want open")
		}
		b.wantCounts("a port check", before, nil)
	})
}

// A host behind NAT would wait for a timeout at each other such host, before it asks a host with a public address.
func TestMemberWithOnlyForwardedPacketsIsNotDialled(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, _ := c.pairWithFirewall()
		a.addPeers(b)
		p := a.sessions.get(b.name)
		p.forwarder.Store(&forwarder{p, time.Now()})
		if a.CanDial(a.peerOf(b)) {
			t.Error("CanDial is true, want false")
		}
	})
}
