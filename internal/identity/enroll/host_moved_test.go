package enroll

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/host/errno"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
)

func TestEachFailureToReachTheKeeperNamesTheCorrection(t *testing.T) {
	for _, dialErr := range []error{
		errno.ConnRefused, errno.HostUnreachable, errno.NetUnreachable, context.DeadlineExceeded, fs.ErrPermission,
		io.ErrNoProgress, nil,
	} {
		e := &Enrollee{Invitation: New([32]byte{}, time.Now().Add(Life)), Now: time.Now}
		e.Invitation.Addresses = []netip.AddrPort{
			netip.MustParseAddrPort("203.0.113.2:7946"), netip.MustParseAddrPort("10.0.0.2:7946"),
		}
		e.Dial = func(context.Context, netip.AddrPort) (net.Conn, error) {
			own, stranger := net.Pipe()
			stranger.Close()
			return own, dialErr
		}
		_, err := e.Enroll(t.Context(), KeyRequest{})
		hint := problem.FixOf(err).String()
		if !errors.Is(err, ErrUnreachable) || strings.Count(hint, "--via HOST --advertise ADDRESS") != 1 {
			t.Errorf("after %v: got %v with the hint %q, expected the command once", dialErr, err, hint)
		}
	}
}

func TestNewIdentityUsesTheAddressThatHasAnswered(t *testing.T) {
	for _, test := range []struct {
		kind                     pki.Kind
		suggested, reached, want string
	}{
		{pki.KindNode, "192.0.2.1:1 192.0.2.2:1", "192.0.2.9:1", "192.0.2.9:1 192.0.2.1:1 192.0.2.2:1"},
		{pki.KindNode, "192.0.2.1:1 10.0.0.1:1", "10.0.0.1:1", "192.0.2.1:1 10.0.0.1:1"},
		{pki.KindClient, "192.0.2.1:2", "192.0.2.9:2", "192.0.2.9:2"},
		{pki.KindClient, "10.0.0.1:2", "192.0.2.1:1", "10.0.0.1:2"},
		{pki.KindClient, "", "192.0.2.1:1", ""},
	} {
		got := preferReachedAddress(strings.Fields(test.suggested), netip.MustParseAddrPort(test.reached), test.kind)
		if strings.Join(got, " ") != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
