package secgossip

import (
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/rpcauth"
)

// packetDelay is the delay of each packet in these tests. It is far below the intervals of gossip and of retries.
const packetDelay = time.Millisecond

func TestReceiptFollowsTheEventWithoutASecondRequest(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, _, _ := c.startThree()
		c.net.SetDelay(packetDelay, packetDelay)
		alice := c.client("alice", "event:*")
		raw := alice.sign("deploy", "v1")
		time.AfterFunc(5*packetDelay, func() { // after the requests for receipts have arrived
			if _, err := a.node.Fire(raw, alice.publicKey()); err != nil {
				t.Error(err)
			}
		})
		_, confirmed, _, err := alice.follow(a, raw, 20*packetDelay)
		if err != nil || len(confirmed) != 3 {
			t.Errorf("got receipts of %q (%v) within 20 ms, want those of 3 nodes", confirmed, err)
		}
	})
}

func TestHeldQueryReachesAllNodesAtOnce(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.startHosts(12)[0]
		c.settle()
		c.net.SetDelay(packetDelay, packetDelay)
		alice := c.client("alice", "event:*")
		for range 20 {
			raw, _, err := rpcauth.SignQuery(alice.key, alice.token, rpcauth.QueryRequest{
				Cluster: c.trust().Cluster(), Name: rpcauth.OutcomeQuery, Payload: make([]byte, 16),
				Timeout: outcome.HoldTimeout, Origin: a.identity.Name,
			}, time.Now())
			if err != nil {
				t.Fatal(err)
			}
			asked, begin := must(a.node.Ask(raw, alice.publicKey()))(t), time.Now()
			for more := true; more; {
				_, more = asked.Next(t.Context())
			}
			if took := time.Since(begin); took > 2*packetDelay {
				t.Fatalf("all answers took %v, want one round trip of %v", took, 2*packetDelay)
			}
			time.Sleep(time.Second)
		}
	})
}

func TestValueReachesAllNodesWithoutSyncs(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		hosts := c.startHosts(12)
		c.settle()
		c.net.SetDelay(packetDelay, packetDelay)
		alice := c.client("alice", "event:*")
		for _, text := range []string{"v1", "v2", "v3"} {
			alice.setValue(hosts[0], "deploy", text)
			for _, h := range hosts {
				if v, _ := h.node.Value("deploy"); string(v.Text) != text {
					t.Fatalf("%s has %q when set returns, want %q", h.name, v.Text, text)
				}
			}
			time.Sleep(2 * time.Second)
		}
	})
}
