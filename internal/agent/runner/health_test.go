package runner

import (
	"testing"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
)

func TestStatusLineShowsClusterMembership(t *testing.T) {
	one, two := []handler.Stats{{}}, []handler.Stats{{}, {Degraded: "too slow"}}
	for _, row := range []struct {
		health   *link.Health
		handlers []handler.Stats
		want     string
	}{
		{nil, one, "joining 'demo'"},
		{&link.Health{AliveCount: 1}, nil, "alone in 'demo', no handlers"},
		{&link.Health{AliveCount: 3}, one, "member of 'demo', 3 alive, 1 handler"},
		{&link.Health{AliveCount: 3, Problems: []string{"the clock is wrong"}}, two, "member of 'demo', 3 alive, 2 handlers (1 degraded); problem: the clock is wrong"},
		{&link.Health{AliveCount: 2, Problems: []string{"a", "b", "c"}}, one, "member of 'demo', 2 alive, 1 handler; problem: a (and 2 more: secgossip status)"},
	} {
		if got := formatStatusLine("demo", row.health, row.handlers); got != row.want {
			t.Errorf("got  %q\nwant %q", got, row.want)
		}
	}
}
