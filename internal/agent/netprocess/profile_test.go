package netprocess

import (
	"strings"
	"testing"

	"github.com/secgossip/secgossip/secgossip"
)

func TestHostWithoutAnAddressTakesTheProfileOfItsJoinTargets(t *testing.T) {
	for targets, want := range map[string]secgossip.Profile{
		"":                             secgossip.ProfileLAN,
		"10.0.0.1 [fd00::1]:7946":      secgossip.ProfileLAN,
		"localhost:7947 127.0.0.1":     secgossip.ProfileLAN,
		"10.0.0.1:7946 203.0.113.7":    secgossip.ProfileInternet,
		"2001:db8::1":                  secgossip.ProfileInternet,
		"web-1.example.org":            secgossip.ProfileInternet,
		"srv:_gossip._tcp.example.org": secgossip.ProfileInternet,
	} {
		if got := profileOfTargets(strings.Fields(targets)); got != want {
			t.Errorf("%q: got %s, want %s", targets, got, want)
		}
	}
}
