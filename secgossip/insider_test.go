package secgossip

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/transport"
)

// The files insider_*_test.go test the guards against a hacked member. Each test with such a member ends with
// wantEvictionEndsInfluence.

// wantEvictionEndsInfluence repairs the network, and makes a keeper evict the liars. It then checks that all other
// running hosts work normally, before and after a restart of that keeper. The liars may keep running. Short tests omit
// this check.
func (c *cluster) wantEvictionEndsInfluence(keeper *host, liars ...*host) {
	c.t.Helper()
	if testing.Short() || c.t.Failed() {
		return
	}
	var honest []*host
	for _, name := range slices.Sorted(maps.Keys(c.hosts)) {
		h := c.hosts[name]
		if h.node != nil && !slices.Contains(liars, h) {
			honest = append(honest, h)
		}
		for _, other := range c.hosts {
			c.net.Unblock(h.addr.Addr(), other.addr.Addr())
		}
	}
	c.net.Heal()
	for _, liar := range liars {
		keeper.evictKeyOf(liar)
	}
	time.Sleep(2 * time.Minute) // hosts ask for missing events for a minute
	c.wantNormalCluster("before the restart", keeper, honest)
	keeper.stop()
	keeper.start()
	time.Sleep(80 * time.Second) // summaries are frequent for a minute
	c.wantNormalCluster("after the restart", keeper, honest)
}

// evictKeyOf evicts a host unless it is revoked already. It spares a successor with the same name.
func (h *host) evictKeyOf(liar *host) {
	t := h.c.t
	t.Helper()
	if h.isRevoked(liar) {
		return
	}
	credential := must(h.c.root.Trust().ReadVerified(liar.identity.Credential))(t)
	must(h.node.Revoke(t.Context(), RevocationRequest{
		Verb: VerbEvict, Name: liar.name, Key: [32]byte(credential.SigningKey),
		Before: credential.NotBefore.Add(pki.Backdate + time.Second),
	}))(t)
}

func (c *cluster) wantNormalCluster(when string, keeper *host, honest []*host) {
	t := c.t
	t.Helper()
	c.wantIdleTraffic(when, honest)
	for _, h := range honest {
		h.wantTrueMembers(when, honest)
		// Reports of missed events, and the evidence of copied keys, outlast an eviction.
		lasting := []string{
			problem.EventsExpired.Code, problem.EventsLost.Code, problem.NodeCopied.Code, problem.KeysStolen.Code,
		}
		if slices.ContainsFunc(h.problemCodes(), func(code string) bool { return !slices.Contains(lasting, code) }) {
			t.Errorf("%s: %s warns %q %q, want only %q", when, h.name, h.problemCodes(), h.problemTexts(), lasting)
		}
	}

	client, agent := c.client("checker", "event:*"), honest[len(honest)-1]
	client.setValue(agent, "state", when)
	must(0, client.fire(agent, "check", when))(t)
	time.Sleep(5 * time.Second)
	for _, h := range honest {
		value, _ := h.node.Value("state")
		if events := h.observations.names(); string(value.Text) != when || !slices.Contains(events, "check:"+when) {
			t.Errorf("%s has the value %q and the events %q, want %q in both", h.name, value.Text, events, when)
		}
	}
	if r := c.rotate(keeper); r.Using != len(honest) || len(r.Missing) > 0 || !r.Removed {
		t.Errorf("%s: got the rotation %+v, want it finished on %d hosts", when, r, len(honest))
	}
}

// wantTrueMembers checks that h lists each honest host as alive at its address, and all other hosts as evicted.
func (h *host) wantTrueMembers(when string, honest []*host) {
	h.c.t.Helper()
	var got, want []string
	for _, m := range h.node.members.All() {
		if m.Status != StatusEvicted {
			got = append(got, fmt.Sprint(m.Name, " ", m.Status, " at ", m.Endpoint))
		}
	}
	for _, other := range honest {
		want = append(want, fmt.Sprint(other.name, " ", StatusAlive, " at ", other.addr))
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		h.c.t.Errorf("%s: %s lists %q, want %q", when, h.name, got, want)
	}
}

// wantIdleTraffic checks the mean traffic of the hosts. An idle host sends 50 to 80 packets in 30 s, and rarely opens
// a stream.
func (c *cluster) wantIdleTraffic(when string, hosts []*host) {
	c.t.Helper()
	limits := map[string]uint64{"packets_sent": 100, "streams_opened": 1}
	sumCounters := func() map[string]uint64 {
		sums := make(map[string]uint64)
		for _, h := range hosts {
			for name, count := range h.node.transport.Counters() {
				sums[name] += count
			}
		}
		return sums
	}
	before := sumCounters()
	time.Sleep(30 * time.Second)
	after := sumCounters()
	for name, limit := range limits {
		if got := (after[name] - before[name]) / uint64(len(hosts)); got > limit {
			c.t.Errorf("%s: %s rose by %d for each host in 30 s, want at most %d", when, name, got, limit)
		}
	}
}

// awaitIdleTransport returns the transport as soon as no goroutine reads its handlers, so that a test can replace them.
func (h *host) awaitIdleTransport() *transport.Transport {
	synctest.Wait()
	return h.node.transport
}

// inSubtest is like inBubble, but the test continues after a failure.
func inSubtest(t *testing.T, story func(t *testing.T, c *cluster)) {
	t.Run("", func(t *testing.T) { inBubble(t, story) })
}
