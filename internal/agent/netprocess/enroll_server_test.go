package netprocess

import (
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/secgossip"
)

// An enrolling client receives the RPC address unless that address is the default.
func TestInvitedClientReceivesRPCAddress(t *testing.T) {
	for _, test := range []struct {
		rpc, came string
		want      []string
	}{
		{"127.0.0.1:7373", "203.0.113.7:7946", nil},
		{"203.0.113.7:7373", "10.0.0.7:7946", []string{"203.0.113.7:7373"}},
		{"0.0.0.0:7000", "10.0.0.7:7946", []string{"10.0.0.7:7000"}},
		{"[::]:7373", "[::ffff:10.0.0.7]:7946", []string{"10.0.0.7:7373"}},
		{"0.0.0.0:7373", "127.0.0.1:7946", nil},
		{"0.0.0.0:7000", "127.0.0.1:7946", []string{"127.0.0.1:7000"}},
		{"127.0.0.1:7000", "203.0.113.7:7946", []string{"127.0.0.1:7000"}},
	} {
		a := &process{settings: settings.Settings{RPC: netip.MustParseAddrPort(test.rpc)}}
		if got := a.rpcAddressesFor(net.TCPAddrFromAddrPort(netip.MustParseAddrPort(test.came))); !slices.Equal(got, test.want) {
			t.Errorf("rpc-addr %s, reached at %s: got %q, want %q", test.rpc, test.came, got, test.want)
		}
	}
}

// Each reuse of an invitation restarts the 24-hour warning. An eviction ends the warning.
func TestWarningOfASecondHostLastsADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &process{logger: slog.New(slog.DiscardHandler)}
		warned := func() bool { return len(a.problems.listActive()) > 0 }
		revoked := []secgossip.Revocation{{Name: "web-2", Issued: time.Now().Add(-time.Hour)}} // an earlier host
		revocations := func() []secgossip.Revocation { return revoked }
		second := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)}
		a.warnInvitationReused("web-2", second, revocations)
		time.Sleep(23 * time.Hour)
		a.warnInvitationReused("web-2", second, revocations)
		time.Sleep(23 * time.Hour)
		if !warned() {
			t.Error("the second warning ended with the first")
		}
		time.Sleep(time.Hour)
		if warned() {
			t.Error("there is a warning after a day")
		}
		a.warnInvitationReused("web-2", second, revocations)
		revoked = append(revoked, secgossip.Revocation{Name: "web-2", Issued: time.Now()})
		if warned() {
			t.Error("there is a warning after the eviction")
		}
	})
}

// The server rejects a replayed preamble, and the preamble of an expired invitation.
func TestEnrollmentPreambleIsAcceptedOnce(t *testing.T) {
	runner := newRunnerClient(nil)
	g := &enrollServer{process: &process{runner: runner}}
	g.isReady.Store(true)
	keys := enroll.New([32]byte{1}, time.Now().Add(enroll.Life)).Keys()
	guest := link.Invitation{PreambleKey: keys.PreambleKey, Keeper: keys.KeeperKey, Host: keys.HostKey, Ends: time.Now().Add(time.Hour).Unix()}
	runner.invitations.Store(&link.Invitations{All: []link.Invitation{guest}})
	knock := keys.NewPreamble()
	for i, want := range []bool{true, false} {
		if got := g.matchPreamble(knock) != nil; got != want {
			t.Errorf("time %d: let in: %t, want %t", i+1, got, want)
		}
	}
	guest.Ends = time.Now().Add(-time.Hour).Unix()
	runner.invitations.Store(&link.Invitations{All: []link.Invitation{guest}})
	if g.matchPreamble(keys.NewPreamble()) != nil {
		t.Error("a host is let in after its time")
	}
}
