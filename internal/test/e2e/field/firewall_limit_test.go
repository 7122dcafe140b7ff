package field

import (
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// The firewall accepts five new connections, like `ufw limit`. Each connection takes a second, because the first answer
// of the agent is lost. A client that made further attempts meanwhile would use up the limit.
func TestSlowConnectionCountsOnceAtAFirewall(t *testing.T) {
	skipIfShort(t)
	f := newField(t)
	a, laptop := f.add("a", "203.0.113.1/24"), f.add("laptop", "198.51.100.9/24")
	a.Node = &lab.Node{Name: a.name, Gossip: a.gossipAddr(), RPC: "203.0.113.1:7373", Prefix: a.Namespace.Prefix()}
	f.hosts = append(f.hosts, a)
	f.must(f.Start(t.Context(), a.Node))
	f.filter(a, "input", "tcp dport 7373 ct state new limit rate over 1/hour burst 5 packets reject with tcp reset")
	f.filter(laptop, "input", "tcp flags == syn|ack ct mark 0 ct mark set 1 drop")

	fromLaptop := &lab.Node{RPC: a.RPC, Prefix: laptop.Namespace.Prefix()}
	for i := range 5 {
		if _, err := f.Ask(t.Context(), operator, fromLaptop, "event", "--no-wait", "story"); err != nil {
			t.Fatalf("command %d failed, expected that five commands succeed: %v", i+1, err)
		}
	}
	_, err := f.Ask(t.Context(), operator, fromLaptop, "event", "--no-wait", "story")
	if err == nil || !strings.Contains(err.Error(), "refused") {
		t.Errorf("the sixth command returned %v, expected a refused connection", err)
	}
}
