package secgossip

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/rpcauth"
)

// A firewall or NAT blocks all datagrams and streams between a and b. The two other members forward their
// packets, so that all features still work.
func TestMembersForwardPacketsBetweenBlockedHosts(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		e := c.host("e").start().join(a)
		c.net.Block(a.addr.Addr(), b.addr.Addr())
		c.net.Block(b.addr.Addr(), a.addr.Addr())
		time.Sleep(30 * time.Second)
		paths := func(h *host) (all []string) {
			for _, m := range h.node.Members() {
				all = append(all, m.Name+" "+string(m.Path))
			}
			return all
		}
		for h, want := range map[*host][]string{a: {"a ", "b forwarded", "d udp", "e udp"}, b: {"a forwarded", "b ", "d udp", "e udp"}} {
			if got := paths(h); !slices.Equal(got, want) {
				t.Errorf("paths from %s: %q, want %q", h.name, got, want)
			}
		}

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if own := a.node.Probes(ctx)[0]; own.Ways["b"] != "none" || own.Ways["d"] != "udp" {
			t.Errorf("a has the direct ways %v, want none to b", own.Ways)
		}

		ops := c.client("ops", "event:*", "query:*")
		for _, payload := range [][]byte{[]byte("v1"), testPayload(1, 5_000), testPayload(2, 300_000)} {
			raw, beside := ops.signEvent("deploy", func(r *rpcauth.EventRequest) { r.Payload = payload })
			must(a.node.FireLarge(raw, beside, ops.publicKey()))(t)
			begun := time.Now()
			_, confirmed, missing, err := ops.follow(a, raw, 20*time.Second)
			if err != nil || strings.Join(confirmed, " ") != "a b d e" || len(missing) > 0 {
				t.Errorf("%d bytes: %q have the event, missing %q, %v", len(payload), confirmed, missing, err)
			}
			if took := time.Since(begun); took > 5*time.Second {
				t.Errorf("%d bytes were everywhere after %v", len(payload), took)
			}
		}

		rotation := c.rotate(a)
		if len(rotation.Missing) > 0 || !rotation.Removed {
			t.Errorf("rotation ended as %+v", rotation)
		}

		for _, size := range []int{10, 1_000, 100_000} {
			answer := strings.Repeat("x", size)
			answerQueries(func(*host, Query) string { return answer }, a, b, d, e)
			got := ops.ask(a, "load", func(r *rpcauth.QueryRequest) { r.Timeout = 20 * time.Second })
			if len(got.acks) != 4 || len(got.answers) != 4 || len(got.missingNodes) > 0 {
				t.Errorf("answers of %d bytes: %d acks, %d answers, missing %q", size, len(got.acks), len(got.answers), got.missingNodes)
			}
		}
		for _, h := range []*host{a, b, d, e} {
			h.wantStatuses(t, "a alive, b alive, d alive, e alive")
			if got := h.failures(); got != "" {
				t.Errorf("%s received %s", h.name, got)
			}
		}
	})
}
