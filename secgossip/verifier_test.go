package secgossip

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/secgossip/secgossip/rpcauth"
)

// countingVerifier counts the events and queries that a node verifies.
type countingVerifier struct {
	Verifier
	events, queries atomic.Int32
}

func (v *countingVerifier) VerifyEvent(raw []byte, now time.Time) (Event, error) {
	v.events.Add(1)
	return v.Verifier.VerifyEvent(raw, now)
}

func (v *countingVerifier) VerifyQuery(raw []byte, now time.Time) (Query, error) {
	v.queries.Add(1)
	return v.Verifier.VerifyQuery(raw, now)
}

// Gossip delivers several copies to each node, including the origin.
func TestEachNodeVerifiesAnEventAndAQueryOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		verifiers := make(map[string]*countingVerifier)
		a := c.host("a")
		for _, h := range []*host{a, c.host("b"), c.host("d"), c.host("e")} {
			verifiers[h.name] = &countingVerifier{Verifier: clientVerifier{rpcauth.NewVerifier(c.trust())}}
			h.settings = func(config *Config) { config.Verifier = verifiers[h.name] }
			h.start()
			if h != a {
				h.join(a)
			}
		}
		c.settle()
		client := c.client("ci", "event:*", "query:*")
		for i := range 10 {
			if err := client.fire(a, "deploy", fmt.Sprint(i)); err != nil {
				t.Fatal(err)
			}
			client.ask(a, rpcauth.PingQuery, nil)
		}
		time.Sleep(time.Minute)
		for name, v := range verifiers {
			if events, queries := v.events.Load(), v.queries.Load(); events != 10 || queries != 10 {
				t.Errorf("%s verified %d events and %d queries, want 10 of each", name, events, queries)
			}
		}
	})
}
