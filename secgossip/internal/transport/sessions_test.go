package transport

import (
	"crypto/ed25519"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/seal"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

func TestPeerThatMovesIsFollowedAfterItsFirstPacket(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		record := c.recordDatagrams()
		if seen := b.PeerStatus(b.peerOf(a)); seen.Endpoint != a.addr || seen.Epoch != 0 {
			t.Errorf("before it spoke b reaches a at %s, epoch %d; want its record's %s and none", seen.Endpoint, seen.Epoch, a.addr)
		}
		// The next packet of a comes from another address.
		c.net.Hold()
		a.gossip(b, ackOf(1))
		packet := c.net.TakeHeld()[0].Data
		c.net.Release()
		moved := netip.MustParseAddrPort("198.51.100.7:1234")
		b.inject(packet, moved)
		if seen := b.PeerStatus(b.peerOf(a)); seen.Endpoint != moved || seen.Epoch != 1 {
			t.Errorf("b reaches a at %s, epoch %d; want %s, 1", seen.Endpoint, seen.Epoch, moved)
		}
		*record = nil
		b.gossip(a, ackOf(2))
		if got := (*record)[0].To; got != moved {
			t.Errorf("the answer went to %s, want %s", got, moved)
		}
		// Junk, a replay or a damaged replay does not change the endpoint.
		damaged := append([]byte{}, packet...)
		damaged[40] ^= 1
		for _, data := range [][]byte{packet, damaged, make([]byte, 64)} {
			b.inject(data, foreignAddr)
		}
		if at := b.PeerStatus(b.peerOf(a)).Endpoint; at != moved {
			t.Errorf("an unauthenticated peer moved a to %s", at)
		}
	})
}

func TestIPv4InIPv6IsIPv4(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		c.net.Hold()
		a.gossip(b, ackOf(1))
		packet := c.net.TakeHeld()[0].Data
		mapped := netip.AddrPortFrom(netip.AddrFrom16(a.addr.Addr().As16()), 999)
		if !mapped.Addr().Is4In6() {
			t.Fatalf("%s is no mapped address", mapped)
		}
		b.handleDatagram(packet, arrival{source: mapped})
		if at := b.PeerStatus(b.peerOf(a)).Endpoint; at != netip.AddrPortFrom(a.addr.Addr(), 999) {
			t.Errorf("b reaches a at %s", at)
		}
	})
}

func TestEndpointsStartWhereThePeerWasSeen(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.node("a"), c.node("b")
		first, second, third := netip.MustParseAddrPort("10.0.0.1:1"), a.addr, netip.MustParseAddrPort("[2001:db8::1]:3")
		a.endpoints = []netip.AddrPort{first, second, third}
		a.start()
		b.start().addPeers(a)
		check := func(what string, want ...netip.AddrPort) {
			t.Helper()
			if got := b.sessions.endpoints(b.peerOf(a)); fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("%s: %v, want %v", what, got, want)
			}
		}
		check("as the record has them", first, second, third)
		b.sessions.recordDialSuccess(b.peerOf(a), second)
		check("one of them was seen", second, first, third)
		b.sessions.recordDialSuccess(b.peerOf(a), foreignAddr)
		check("another was seen", foreignAddr, first, second, third)
		if got := b.peerOf(a).Record.Endpoints; got[0] != first || len(got) != 3 {
			t.Errorf("the record now has %v", got)
		}
		// A later record with the same endpoints keeps the preferred endpoint.
		a.publishRecord(func(*wire.Record) {})
		b.addPeers(a)
		check("a later record", foreignAddr, first, second, third)
		a.restart()
		b.addPeers(a)
		check("a later start", foreignAddr, first, second, third)
		a.endpoints = []netip.AddrPort{third}
		a.publishRecord(func(*wire.Record) {})
		b.addPeers(a)
		check("a record with other endpoints", third)
		b.sessions.recordDialSuccess(b.peerOf(a), foreignAddr)
		a.endpoints = []netip.AddrPort{second}
		a.restart()
		b.addPeers(a)
		check("a start at other endpoints", second)
	})
}

func TestSealedCountsEveryDatagramOfAnEpoch(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		d := c.node("d").start().addPeers(a)
		a.addPeers(d)
		check := func(what string, one, two uint64) {
			t.Helper()
			if got1, got2 := a.SealedCount(1), a.SealedCount(2); got1 != one || got2 != two {
				t.Errorf("%s: %d and %d sealed, want %d and %d", what, got1, got2, one, two)
			}
		}
		a.gossip(b, ackOf(1))
		a.gossip(d, ackOf(2))
		check("two packets", 2, 0)
		next := epochSecret{2}
		both := map[uint64]seal.EpochSecret{1: c.epoch, 2: next}
		a.SetEpochs(1, both)
		a.gossip(b, ackOf(3))
		check("installed", 3, 0)
		a.SetEpochs(2, both)
		a.gossip(b, ackOf(4))
		check("in use", 3, 1)
		b.restart()
		a.addPeers(b)
		a.gossip(b, ackOf(5))
		check("the peer restarted", 3, 2)
		a.SetEpochs(2, map[uint64]seal.EpochSecret{2: next})
		check("removed", 0, 2)
	})
}

// PeerStatus reports the epoch that the peer last used for sealing.
func TestBothEndsFollowTheEpochs(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		next := epochSecret{2}
		a.SetEpochs(2, map[uint64]seal.EpochSecret{1: c.epoch, 2: next})
		before := b.Counters()
		a.gossip(b, ackOf(1))
		b.wantCounts("an epoch b lacks", before, map[string]uint64{"drop_door": 1})
		b.SetEpochs(1, map[uint64]seal.EpochSecret{1: c.epoch, 2: next})
		a.gossip(b, ackOf(2))
		b.gossip(a, ackOf(3))
		if len(a.takeDelivered()) != 1 || len(b.takeDelivered()) != 1 {
			t.Error("between two epochs both hold packets are lost")
		}
		if epoch := b.PeerStatus(b.peerOf(a)).Epoch; epoch != 2 {
			t.Errorf("b knows a to seal with epoch %d, want 2", epoch)
		}
		if epoch := a.PeerStatus(a.peerOf(b)).Epoch; epoch != 1 {
			t.Errorf("a knows b to seal with epoch %d, want 1", epoch)
		}
	})
}

// A second sender for one epoch would use every nonce twice.
func TestEpochThatComesBackIsNotSealedWith(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		a.gossip(b, ackOf(1))
		a.SetEpochs(0, nil)
		a.SetEpochs(1, map[uint64]seal.EpochSecret{1: c.epoch})
		before := a.Counters()
		if _, err := a.WriteToAddress(ackOf(2), b.address()); err == nil {
			t.Error("a sealed in an epoch that was removed")
		}
		a.wantCounts("an epoch that came back", before, map[string]uint64{"packets_unsent": 1})
		// An epoch with the same number and another secret is accepted.
		a.SetEpochs(1, map[uint64]seal.EpochSecret{1: epochSecret{9}})
		b.SetEpochs(1, map[uint64]seal.EpochSecret{1: c.epoch, 2: epochSecret{}})
		if _, err := a.WriteToAddress(ackOf(3), b.address()); err != nil {
			t.Errorf("another epoch of the same number: %v", err)
		}
	})
}

// senderTo returns the node's current sender for another node, or nil.
func (n *node) senderTo(other *node) *seal.Sender {
	if p := n.sessions.get(other.name); p != nil {
		return p.primarySender.Load()
	}
	return nil
}

func TestOneRunOfAPeerKeepsOneSender(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		sender := a.senderTo(b)
		for what, change := range map[string]func(){
			"a later record": func() { b.publishRecord(func(*wire.Record) {}); a.addPeers(b) },
			"other endpoints": func() {
				b.endpoints = []netip.AddrPort{foreignAddr}
				b.publishRecord(func(*wire.Record) {})
				a.addPeers(b)
			},
			"a leave":          func() { b.publishRecord(func(r *wire.Record) { r.IsLeaving = true }); a.addPeers(b) },
			"the record again": func() { a.addPeers(b) },
			"another epoch":    func() { a.SetEpochs(1, map[uint64]seal.EpochSecret{1: c.epoch, 2: epochSecret{2}}) },
			"the same epochs":  func() { a.SetEpochs(1, map[uint64]seal.EpochSecret{1: c.epoch, 2: epochSecret{2}}) },
			"another credential": func() {
				b.identity = must(c.root.Node(nodeRequest(b)))(t)
				b.publishRecord(func(*wire.Record) {})
				a.addPeers(b)
			},
		} {
			change()
			if a.senderTo(b) != sender {
				t.Errorf("%s: a has another sender to b", what)
			}
		}
	})
}

// Two hosts with one identity sign records in turn, each with its own boot nonce. When the first nonce
// returns, its keys must not be derived again.
func TestBootNonceThatComesBackGetsNoKeys(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		record := exchange(t, c, b, a)
		first := b.boot
		b.restart()
		a.addPeers(b)
		second := a.senderTo(b)
		for range 5 {
			b.publishRecord(func(r *wire.Record) { r.Boot = first })
			a.addPeers(b)
			if a.senderTo(b) != second {
				t.Fatal("a made keys for a boot nonce a second time")
			}
			b.publishRecord(func(*wire.Record) {})
			a.addPeers(b)
		}
		if got := strings.Count(a.log.String(), "\n"); got != 1 || !strings.Contains(a.log.String(), "node=b") {
			t.Errorf("the operator is told %d times, want once:\n%s", got, a.log.String())
		}
		a.log.text.Reset()
		replay("from b's first life", record, a, "drop_sender")
		// Packets from the current run of b are still accepted.
		b.addPeers(a)
		b.gossip(a, ackOf(2))
		if got := len(a.takeDelivered()); got != 1 {
			t.Errorf("%d packets of b's second life were delivered, want 1", got)
		}
	})
}

func TestRunsOfRemovedEpochsAreForgotten(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		for range 3 {
			b.restart()
			a.addPeers(b)
		}
		both := map[uint64]seal.EpochSecret{1: c.epoch, 2: epochSecret{2}}
		a.SetEpochs(2, both)
		if got := len(a.sessions.runs.lastUses); got != 4 {
			t.Errorf("%d starts are remembered while their epoch is held, want 4", got)
		}
		delete(both, 1)
		a.SetEpochs(2, both)
		if got := len(a.sessions.runs.lastUses); got != 1 {
			t.Errorf("%d starts are remembered, want the present one", got)
		}
	})
}

// The same key and boot nonce under two names would give the same traffic keys.
func TestTwoNamesCannotShareTrafficKeys(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		twin := c.node("twin")
		twin.signingKey, twin.agreement, twin.boot = b.signingKey, b.agreement, b.boot
		twin.identity = must(c.root.Node(nodeRequest(twin)))(t)
		twin.setRecord(twin.signRecord(func(*wire.Record) {}))
		sender := a.senderTo(b)
		a.addPeers(twin)
		if a.senderTo(twin) != nil || a.senderTo(b) != sender {
			t.Error("two names have keys with one start")
		}
	})
}

func TestRunsAreLimitedAndRemovedWithTheirEpochs(t *testing.T) {
	s := newRunSet()
	party := func(i int) seal.Party { return seal.Party{Boot: [wire.BootSize]byte{byte(i), byte(i >> 8)}} }
	for i := range maxRuns {
		if err := s.addRun(party(i)); err != nil {
			t.Fatalf("start %d: %v", i, err)
		}
		if i > 0 {
			s.endRun(party(i-1), uint64(1+i%2))
		}
	}
	if err := s.addRun(party(maxRuns)); err != errTooManyRuns {
		t.Errorf("one more: got %v, want %v", err, errTooManyRuns)
	}
	if err := s.addRun(seal.Party{Key: [32]byte{1}}); err != nil {
		t.Errorf("another node: %v", err)
	}
	s.removeRunsBefore(1)
	if err := s.addRun(party(0)); err != errBootReused {
		t.Errorf("while an epoch of its time is held: got %v, want %v", err, errBootReused)
	}
	s.removeRunsBefore(3)
	if err := s.addRun(party(0)); err != nil {
		t.Errorf("after its epochs: %v", err)
	}
	if err := s.addRun(party(maxRuns - 1)); err != errBootReused {
		t.Errorf("the start in use: got %v, want %v", err, errBootReused)
	}
	s.endRun(party(0), 1)
	s.endRun(party(maxRuns-1), 1)
	s.endRun(seal.Party{Key: [32]byte{1}}, 1)
	s.removeRunsBefore(2)
	if len(s.lastUses) != 0 || len(s.counts) != 0 {
		t.Errorf("%d starts of %d nodes are left", len(s.lastUses), len(s.counts))
	}
}

// A node that was set up again has a new key, so its old traffic keys are dropped.
func TestNodeSetUpAgainGetsNewKeys(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		record := exchange(t, c, b, a)
		before := a.senderTo(b)
		b.stop()
		_, b.signingKey, _ = ed25519.GenerateKey(nil)
		request, at := nodeRequest(b)
		b.identity = must(c.root.Node(request, at.Add(2*1e9)))(t)
		b.restart().addPeers(a)
		a.addPeers(b)
		if now := a.senderTo(b); now == nil || now == before {
			t.Error("a has no keys of its own with b's new identity")
		}
		replay("under the old key", record, a, "drop_sender")
		b.gossip(a, ackOf(9))
		if got := len(a.takeDelivered()); got != 1 {
			t.Errorf("%d packets arrived, want 1", got)
		}
	})
}

// This test changes records and epochs while packets are sent, for the race detector.
func TestKeysCanChangeDuringTraffic(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		c.canWait = false
		stop := make(chan struct{})
		for range 2 {
			go func() {
				for i := uint32(0); ; i++ {
					select {
					case <-stop:
						return
					default:
						a.WriteToAddress(ackOf(i), b.address()) // may fail while an epoch is missing
						a.SealedCount(1)
						b.PeerStatus(b.peerOf(a))
						b.takeDelivered()
					}
				}
			}()
		}
		for i := range 20 {
			number := uint64(i + 2)
			both := map[uint64]seal.EpochSecret{number - 1: epochSecret{byte(number - 1)}, number: epochSecret{byte(number)}}
			a.SetEpochs(number, both)
			b.SetEpochs(number, both)
			a.publishRecord(func(*wire.Record) {})
			b.addPeers(a)
		}
		close(stop)
		synctest.Wait()
		b.takeDelivered()
		a.gossip(b, ackOf(1))
		if got := len(b.takeDelivered()); got != 1 {
			t.Errorf("%d packets arrived in the end, want 1", got)
		}
	})
}

// recordingKeys records each shared secret that it returns.
type recordingKeys struct {
	Keys
	secrets *[][]byte
}

func (k recordingKeys) Agree(peer [32]byte) ([]byte, error) {
	shared, err := k.Keys.Agree(peer)
	*k.secrets = append(*k.secrets, shared)
	return shared, err
}

// A shared secret is wiped when a new run replaces its session, and when no session is created for it.
func TestUnusedSharedSecretsAreWiped(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		var agreed [][]byte
		a.sessions.config.Keys = recordingKeys{a.config.Keys, &agreed}
		old, boot := a.sessions.get(b.name), b.boot
		agreed = append(agreed, old.sharedSecret)
		b.restart()
		a.addPeers(b)
		if !old.isCutOff.Load() || old.primarySender.Load() != nil {
			t.Error("something may still be sent to an earlier start")
		}
		b.publishRecord(func(r *wire.Record) { r.Boot = boot }) // keys for this nonce were derived before
		a.addPeers(b)
		for i, want := range []bool{true, false, true} {
			if got := [32]byte(agreed[i]) == [32]byte{}; got != want {
				t.Errorf("agreement %d is wiped: %t, want %t", i, got, want)
			}
		}
	})
}

// A member can cause key errors at any rate. The log reports them once an hour.
func TestTroubleWithKeysIsLoggedOnceAnHour(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		first := a.boot
		changes := byte(0)
		trouble := func() {
			for range 10 { // alternate between a new and the first nonce, like a copied host
				changes++
				for _, boot := range [][wire.BootSize]byte{{changes}, first} {
					must(b.roster.Admit(a.signRecord(func(r *wire.Record) { r.Boot = boot }), time.Now()))(t)
				}
			}
		}
		for hour := 1; hour <= 3; hour++ {
			trouble()
			if got := b.countLogLines("cannot derive traffic keys"); got != hour {
				t.Errorf("in hour %d there are %d lines, want one for each:\n%s", hour, got, b.log.String())
			}
			time.Sleep(keyWarningInterval)
		}
	})
}
