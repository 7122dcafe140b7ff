package transport_test

import (
	"errors"
	"log/slog"
	"os"
	"testing"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/gossip"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/local"
	"github.com/secgossip/secgossip/secgossip/internal/members"
	"github.com/secgossip/secgossip/secgossip/internal/requests"
	"github.com/secgossip/secgossip/secgossip/internal/transport"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

func TestMain(m *testing.M) {
	transport.NewChecker = newChecker
	os.Exit(m.Run())
}

// memberClient completes a transport for a member list. The tests make no requests.
type memberClient struct {
	*transport.Transport
	*requests.Service
}

// newChecker returns a Checker with an empty member list.
func newChecker(t *transport.Transport, config transport.Config, filter *guard.Filter, quarantinedNames []pki.Name) transport.Checker {
	list := members.New(members.Config{
		Self:   local.Self{Name: config.Name, Logger: slog.New(slog.DiscardHandler), Now: config.Now},
		Roster: config.Roster, Transport: memberClient{Transport: t},
		Removals: gossip.New(gossip.Config{}).AddQueue(wire.PacketRemovals, gossip.NoFallback),
	})
	for _, name := range quarantinedNames {
		list.QuarantineMember(&guard.Peer{Name: name}, errors.New("quarantined by the test"))
	}
	return members.NewChecker(list, filter, members.NewDetector(memberlist.DefaultLANConfig()))
}
