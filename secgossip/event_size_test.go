package secgossip

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/rpcauth"
)

// deployGrants returns grants for count events whose names begin with deploy-service-.
func deployGrants(count int) (grants []rpcauth.Grant) {
	for i := range count {
		grants = append(grants, rpcauth.Grant(fmt.Sprintf("event:deploy-service-%d", i)))
	}
	return grants
}

func TestPayloadOfAnySizeArrivesWithALongToken(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a").start(), c.host("b")
		b.start().join(a)
		time.Sleep(2 * time.Second)
		client := c.client("ci.example.org", deployGrants(12)...)
		var want []string
		for _, size := range []int{100, 300, 400, 500, 512, 513, 600, 100_000} {
			payload := []byte(strings.Repeat("x", size))
			raw, separate := client.signEvent("deploy-service-1", func(r *rpcauth.EventRequest) { r.Payload = payload })
			if _, err := a.node.FireLarge(raw, separate, client.publicKey()); err != nil {
				t.Fatalf("a payload of %d bytes: %v", size, err)
			}
			missing, err := a.node.Follow(t.Context(), raw, client.publicKey(), nil, func(string) error { return nil })
			if err != nil || len(missing) > 0 {
				t.Errorf("a payload of %d bytes: missing on %q (%v), want it on all hosts", size, missing, err)
			}
			want = append(want, eventDigest("deploy-service-1", payload))
		}
		time.Sleep(2 * time.Second)
		for _, h := range []*host{a, b} {
			if got := h.observations.eventDigests(); !slices.Equal(got, want) {
				t.Errorf("got %.40q, want %.40q", got, want)
			}
		}
	})
}

func TestClientWithALongTokenCanAskForTheOutcome(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		for count := 25; count <= 40; count++ {
			client := c.client("ci.example.org", deployGrants(count)...)
			if errors.Is(client.fire(a, "deploy-service-0", "v1.2.3"), ErrTooLarge) {
				return
			}
			raw, _, err := rpcauth.SignQuery(client.key, client.token, rpcauth.QueryRequest{
				Cluster: c.root.Trust().Cluster(), Name: rpcauth.OutcomeQuery, Payload: make([]byte, 16), Timeout: time.Second, Ack: true, Origin: a.identity.Name,
			}, time.Now())
			if err == nil {
				_, err = a.node.Ask(raw, client.publicKey())
			}
			if err != nil {
				t.Errorf("%d grants: the event was accepted, and the query for its result was refused: %v", count, err)
			}
		}
		t.Error("events with 40 grants were accepted, want a test that reaches the limit")
	})
}

func TestLongTokenNeedsAllMembersUpgradedForSomePayloads(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a").start(), c.host("b")
		b.setVersion(8)
		b.start().join(a)
		time.Sleep(2 * time.Second)
		client := c.client("ci.example.org", deployGrants(12)...)
		if err := client.fire(a, "deploy-service-1", strings.Repeat("x", 400)); err != nil {
			t.Errorf("a payload that fits into its event: %v", err)
		}
		if err := client.fire(a, "deploy-service-1", strings.Repeat("x", 512)); !errors.Is(err, ErrTooLarge) {
			t.Errorf("a short payload after its event: got %v, want %v", err, ErrTooLarge)
		}
	})
}
