package service

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/pki"
)

func TestInvitationKeepsTheAdvertisedAddressesAndAddsTheNewOne(t *testing.T) {
	parse := func(list string) (all []netip.AddrPort) {
		for text := range strings.FieldsSeq(list) {
			all = append(all, netip.MustParseAddrPort(text))
		}
		return all
	}
	for _, test := range []struct {
		kind                    pki.Kind
		unadvertised, rpc, want string
	}{
		{pki.KindNode, "", "[::]:2", "192.0.2.1:1 10.0.0.1:1"},
		{pki.KindNode, "192.0.2.9:1", "[::]:2", "192.0.2.1:1 10.0.0.1:1 192.0.2.9:1"},
		{pki.KindNode, "10.0.0.1:1", "[::]:2", "192.0.2.1:1 10.0.0.1:1"},
		{pki.KindClient, "", "[::]:2", "192.0.2.1:2 10.0.0.1:2 192.0.2.1:1 10.0.0.1:1"},
		{pki.KindClient, "192.0.2.9:1 [2001:db8::9]:1", "[::]:2", "192.0.2.1:2 10.0.0.1:2 192.0.2.9:2 192.0.2.1:1"},
		{pki.KindClient, "192.0.2.9:1", "127.0.0.1:2", "192.0.2.1:1 10.0.0.1:1 192.0.2.9:1"},
		{pki.KindClient, "192.0.2.9:1", "10.0.0.1:2", "10.0.0.1:2 192.0.2.1:1 10.0.0.1:1 192.0.2.9:1"},
	} {
		own := keeperAddresses{parse("192.0.2.1:1 10.0.0.1:1"), parse(test.unadvertised), parse(test.rpc)[0]}
		all := own.listFor(test.kind)
		if got := fmt.Sprint(all[:min(len(all), enroll.MaxAddresses)]); got != "["+test.want+"]" {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}
