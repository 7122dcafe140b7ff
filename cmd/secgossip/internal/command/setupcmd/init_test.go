package setupcmd

import (
	"net/netip"
	"strings"
	"testing"
)

func TestPrivateAddressIsReturnedOnlyIfAllArePrivate(t *testing.T) {
	for addresses, want := range map[string]string{
		"10.0.0.5:1": "10.0.0.5", "192.168.1.2:1 [fd00::1]:1": "192.168.1.2",
		"10.0.0.5:1 203.0.113.7:1": "invalid IP", "127.0.0.1:1": "invalid IP", "": "invalid IP",
	} {
		var all []netip.AddrPort
		for text := range strings.FieldsSeq(addresses) {
			all = append(all, netip.MustParseAddrPort(text))
		}
		if got := firstIfAllPrivate(all).String(); got != want {
			t.Errorf("%q: got %s, want %s", addresses, got, want)
		}
	}
}
