package secgossip

import (
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/memnet"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/members"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// successorOf returns a new host with the name of a former host.
func (c *cluster) successorOf(former *host) *host {
	successor := c.host("new")
	successor.name = former.name
	c.issue(successor, former.name)
	return successor
}

// Threat C01: the runs of a former key must not keep its session open under the record of the successor.
func TestReplacedKeyDoesNotSpeakAsItsSuccessor(t *testing.T) {
	skipIfShort(t)
	for _, runs := range []uint32{3, 1023} {
		inBubble(t, func(t *testing.T, c *cluster) {
			a, former := c.host("a").start(), c.host("d")
			former.start().join(a)
			c.settle()
			var boot [wire.BootSize]byte
			for run := range runs {
				boot = former.showRun(a, run+1)
			}
			send := former.datagramsTo(a, boot)
			former.crash()
			time.Sleep(time.Minute)

			successor := c.successorOf(former).start().join(a)
			time.Sleep(2 * time.Minute)
			var accepted atomic.Int64
			a.awaitIdleTransport().HandlePackets(func(from *guard.Peer, _ wire.PacketType, _ []byte) error {
				if from.Key() == successor.signingKey() {
					accepted.Add(1)
				}
				return nil
			}, wire.PacketReceipt)
			send(wire.PacketReceipt, nil)
			c.settle()
			if got := accepted.Load(); got != 0 {
				t.Errorf("%d runs: a accepts %d packets of the former key as packets of the successor, want 0",
					runs, got)
			}
			if got := a.path("d"); got != members.PathUDP {
				t.Errorf("%d runs: the path to the successor is %q, want %q", runs, got, members.PathUDP)
			}
			if runs > 3 {
				c.wantEvictionEndsInfluence(a, former)
			}
		})
	}
}

// Threat C01: a sync that began before the replacement of a key must not end in the session of the successor.
func TestStreamOfAReplacedKeyDoesNotSpeakAsItsSuccessor(t *testing.T) {
	for _, isReplaced := range []bool{false, true} {
		inSubtest(t, func(t *testing.T, c *cluster) {
			a, _, former := c.startThree()
			frames, conn := former.diallerFrames(wire.PurposeFallback, time.Now()), former.dialRaw(a)
			defer conn.Close()
			sendFrames(conn, frames[:len(frames)-1]...)
			holder := former
			if isReplaced {
				former.stop()
				holder = c.successorOf(former).start().join(a)
			}
			c.settle()
			if conn.isClosed.Load() != isReplaced {
				t.Errorf("a has closed the stream: %t, want %t", !isReplaced, isReplaced)
			}
			sendFrames(conn, frames[len(frames)-1])
			for range 3 {
				c.rotate(a)
				time.Sleep(20 * time.Second)
				sendFrames(conn, frame{wire.FrameAlive, nil})
			}

			if isReplaced {
				c.isolate(holder)
			}
			client := c.client("memo", "event:*")
			raw := client.sign("deploy", "v2", "d")
			event := must(a.node.Fire(raw, client.publicKey()))(t)
			key := event.Key()
			time.AfterFunc(100*time.Millisecond, func() {
				sendFrames(conn, frame{wire.FramePacket, append([]byte{byte(wire.PacketReceipt)}, key[:]...)})
			})
			_, confirmed, _, _ := client.follow(a, raw, time.Second)
			time.Sleep(time.Second)
			if got := holder.observations.names(); len(confirmed) != len(got) || !isReplaced && len(got) != 1 {
				t.Errorf("replaced: %t. %q have confirmed, and d has the events %q", isReplaced, confirmed, got)
			}
			if isReplaced {
				c.wantEvictionEndsInfluence(a, former)
			}
		})
	}
}

// Threat C01: the address that an evicted key has used must not become the address of its successor.
func TestSuccessorInheritsNoObservedAddress(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, _, former := c.startThree()
		c.net.Hold()
		for range 2 {
			former.send(a, wire.PacketReceipt, make([]byte, wire.ReceiptSize))
		}
		held := c.net.TakeHeld()
		former.crash()
		c.net.Release()
		for _, d := range held {
			c.net.Inject(memnet.Datagram{From: netip.MustParseAddrPort("198.51.100.7:7946"), To: d.To, Data: d.Data})
		}
		time.Sleep(time.Millisecond)
		a.revoke(VerbEvict, "d")
		time.Sleep(2 * time.Minute)
		successor := c.successorOf(former)
		successor.addr = former.addr
		a.node.failureReports.AddEvidence([][]byte{successor.start().node.localRecord.SignedRecord()})
		if got, _ := a.node.members.Get("d"); got.Endpoint != successor.addr {
			t.Errorf("a lists the successor at %v, want %v", got.Endpoint, successor.addr)
		}
		successor.join(a)
		c.wantEvictionEndsInfluence(a, former)
	})
}

// Threat C01: a member can copy the boot nonce of its successor, if that host runs before the keeper meets it.
func TestSuccessorInheritsNoReportAndNoQuarantine(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, _, former := c.startThree()
		former.sendRawGossip(a, "\xff")
		c.settle()
		successor := c.successorOf(former).start()
		boot := successor.node.localRecord.Boot()
		a.node.failureReports.AddEvidence([][]byte{former.recordWith(func(r *wire.Record) {
			r.Sequence += 2
			r.Boot = boot
		})})
		former.crash()
		report := must(wire.SignHealthReport(former.identity.Signing, c.root.Trust().Cluster(), wire.HealthReport{
			Name: "d", Boot: boot, Number: 1 << 24, Problems: []wire.HealthProblem{{Description: "false", Severity: 1}},
		}))(t)
		formerPeer := a.peer(former)
		a.node.problems.StoreReports(formerPeer, [][]byte{report})
		wantState := func(isStored bool) {
			t.Helper()
			reports, isQuarantined := a.node.problems.RemoteProblems(), a.node.members.IsQuarantined("d")
			if (len(reports) > 0) != isStored || isQuarantined != isStored {
				t.Errorf("a has the reports %v and a quarantine: %t, want both: %t", reports, isQuarantined, isStored)
			}
		}
		wantState(true)
		successor.join(a)
		wantState(false)
		c.settle()
		if got := a.node.transport.PeerStatus(formerPeer); !got.StateTime.IsZero() {
			t.Errorf("the former key has the state %+v of its successor, want no shared session", got.State)
		}
		c.wantEvictionEndsInfluence(a, former)
	})
}
