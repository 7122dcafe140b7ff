package field

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// b has a Docker bridge, and is absent while a restarts. a's provider could take packets to that bridge for a scan.
func TestRestartedHostSendsNothingToPrivateAddressesByItsUplink(t *testing.T) {
	skipIfShort(t)
	f := newField(t, "b")
	a, b := f.add("a", "203.0.113.1/24"), f.add("b", "203.0.113.2/24")
	f.ip(b, "link add docker0 type bridge", "addr add 172.17.0.1/16 dev docker0", "link set docker0 up")
	f.start(a, allAddresses)
	f.start(b, allAddresses, "--join", a.gossipAddr())
	f.awaitAlive()
	f.must(b.Kill())
	f.must(a.Stop())
	f.hosts = []*host{a}
	f.filter(a, "output", "ip daddr 172.17.0.1 counter; ip daddr 203.0.113.2 tcp dport 7946 counter")
	f.must(f.Start(t.Context(), a.Node))
	var counters string
	f.await(lab.Patience, func(ctx context.Context) (err error) {
		counters, err = a.Namespace.Run(ctx, "nft", "list", "ruleset")
		if err == nil && !severalDials.MatchString(counters) {
			return errors.New("a has not dialled b several times")
		}
		return err
	})
	if !strings.Contains(counters, "172.17.0.1 counter packets 0 ") {
		t.Errorf("got these counters, expected no packet to the private address:\n%s", counters)
	}
}

var severalDials = regexp.MustCompile(`7946 counter packets ([3-9]|\d\d+) `)
