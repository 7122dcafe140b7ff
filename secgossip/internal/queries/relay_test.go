package queries

import (
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/reply"
)

// Threat C08: an attacker cannot use a node to send arbitrary data to an arbitrary host.
func TestAReplyIsPassedOnOnceAndToItsOriginOnly(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, l *lab, a, b, d *node) {
		relayed := l.ask(t, a, func(q *Query) { q.Nodes, q.Relay = []string{"d"}, 1 })
		direct := l.ask(t, a, func(q *Query) { q.Nodes = []string{"b", "d"} })
		time.Sleep(200 * time.Millisecond)
		sign := func(key *node, query ID, kind reply.Kind) []byte {
			return key.signReply(t, reply.Reply{Query: query, Node: "d", Kind: kind})
		}
		before := b.counts.repliesRelayed.Load() // b has relayed the ack of d
		if before != 1 {
			t.Errorf("b has forwarded %d acks of d, want 1", before)
		}
		for name, raw := range map[string][]byte{
			"a query that does not ask for it": sign(d, direct.Query.ID, reply.Nothing),
			"a query that nobody asked":        sign(d, ID{1}, reply.Nothing),
			"the ack once more":                sign(d, relayed.Query.ID, reply.Ack),
			"a forged one":                     sign(b, relayed.Query.ID, reply.Nothing),
			"not a reply":                      []byte("x"),
		} {
			b.relay(d.peer, raw)
			if got := b.counts.repliesRelayed.Load(); got != before {
				t.Errorf("%s: forwarded", name)
			}
		}
		genuine := sign(d, relayed.Query.ID, reply.Nothing)
		l.revoke("d", true)
		b.relay(d.peer, genuine)
		l.revoke("d", false)
		if got := b.counts.repliesRelayed.Load(); got != before {
			t.Error("of a revoked node: forwarded")
		}
		b.relay(a.peer, genuine)
		b.relay(a.peer, sign(a, relayed.Query.ID, reply.Nothing))
		if got := b.counts.repliesRelayed.Load(); got != before {
			t.Error("sent by a node that did not sign it: forwarded")
		}
		b.relay(d.peer, genuine)
		b.relay(d.peer, genuine)
		if got := b.counts.repliesRelayed.Load(); got != before+1 {
			t.Errorf("the genuine one was forwarded %d times, want once", got-before)
		}
		if got := replies(relayed); !slices.Equal(got, []string{"d acks", "d has no answer"}) {
			t.Errorf("the origin has %q", got)
		}
		for _, late := range []time.Duration{50 * time.Millisecond, 2 * time.Second} { // before and after b forgets the query
			time.Sleep(time.Until(relayed.Query.Deadline.Add(late)))
			b.relay(d.peer, sign(d, relayed.Query.ID, reply.Answer))
			if got := b.counts.repliesRelayed.Load(); got != before+1 {
				t.Errorf("%v after the deadline: forwarded", late)
			}
		}
	})
}
