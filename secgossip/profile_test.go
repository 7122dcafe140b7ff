package secgossip

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
)

func TestPublicAddressesHaveTheInternetProfile(t *testing.T) {
	for addrs, want := range map[string]Profile{
		"203.0.113.7": ProfileInternet, "10.0.0.1 203.0.113.7": ProfileInternet, "2001:db8::1": ProfileInternet,
		"127.0.0.1": ProfileLAN, "::1": ProfileLAN, "10.0.0.1 192.168.1.1": ProfileLAN, "100.64.0.1": ProfileLAN,
		"fd00::1": ProfileLAN, "fe80::1": ProfileLAN, "": ProfileLAN,
	} {
		var list []netip.Addr
		for _, text := range strings.Fields(addrs) {
			list = append(list, netip.MustParseAddr(text))
		}
		if got := ProfileFor(list); got != want {
			t.Errorf("%q: %s, want %s", addrs, got, want)
		}
	}
}

func TestDefaultProfileFollowsTheAdvertisedAddresses(t *testing.T) {
	public, private := netip.MustParseAddrPort("203.0.113.7:7946"), netip.MustParseAddrPort("10.0.0.1:7946")
	any4, anywhere := netip.MustParseAddrPort("0.0.0.0:7946"), netip.MustParseAddrPort("[::]:7946")
	host := func(all ...netip.AddrPort) func(bool) []netip.Addr {
		return func(bool) (addrs []netip.Addr) {
			for _, a := range all {
				addrs = append(addrs, a.Addr())
			}
			return addrs
		}
	}
	public6, loopback := netip.MustParseAddrPort("[2001:db8::1]:7946"), netip.MustParseAddrPort("127.0.0.1:7946")
	for name, row := range map[string]struct {
		config Config
		want   Profile
	}{
		"bound to it":             {Config{Bind: public}, ProfileInternet},
		"bound to a private one":  {Config{Bind: private}, ProfileLAN},
		"behind port mapping":     {Config{Bind: private, Advertise: []netip.AddrPort{public}}, ProfileInternet},
		"on all of a public host": {Config{Bind: any4, addresses: host(public)}, ProfileInternet},
		"on all of another":       {Config{Bind: any4, addresses: host(private)}, ProfileLAN},
		"in a local network":      {Config{Bind: anywhere, IPv4First: true, addresses: host(loopback, private, public6)}, ProfileLAN},
		"with IPv6 alone":         {Config{Bind: anywhere, IPv4First: true, addresses: host(loopback, public6)}, ProfileInternet},
		"IPv6 named":              {Config{Bind: anywhere, addresses: host(private, public6)}, ProfileInternet},
		"said otherwise":          {Config{Bind: public, Profile: ProfileLAN}, ProfileLAN},
	} {
		if got := row.config.effectiveProfile(); got != row.want {
			t.Errorf("%s: %s, want %s", name, got, row.want)
		}
	}
}

// The table in docs/reference/configuration.md must match the real timings.
func TestDocumentHasTheValuesOfTheProfiles(t *testing.T) {
	text, err := os.ReadFile("../docs/reference/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(string(text), "\n")
	for _, row := range profileTable() {
		if !slices.Contains(lines, row) {
			t.Errorf("docs/reference/configuration.md lacks the row\n%s", row)
		}
	}
}

func profileTable() []string {
	rows := []string{"| |", "| --- |"}
	for _, p := range Profiles {
		rows[0] += fmt.Sprintf(" `%s` |", p)
		rows[1] += " --- |"
	}
	for _, line := range []struct {
		name  string
		value func(c *memberlist.Config) any
	}{
		{"probe interval", func(c *memberlist.Config) any { return c.ProbeInterval }},
		{"longest probe interval of a node whose probes fail", func(c *memberlist.Config) any {
			return time.Duration(c.AwarenessMaxMultiplier) * c.ProbeInterval
		}},
		{"probe timeout", func(c *memberlist.Config) any { return c.ProbeTimeout }},
		{"members asked for an indirect probe", func(c *memberlist.Config) any { return c.IndirectChecks }},
		{"suspicion multiplier", func(c *memberlist.Config) any { return c.SuspicionMult }},
		{"longest suspicion, as a multiple of the shortest suspicion", func(c *memberlist.Config) any { return c.SuspicionMaxTimeoutMult }},
		{"gossip interval", func(c *memberlist.Config) any { return c.GossipInterval }},
		{"receivers per gossip interval", func(c *memberlist.Config) any { return c.GossipNodes }},
		{"transmissions per update, multiplied by log10(members)", func(c *memberlist.Config) any { return c.RetransmitMult }},
		{"time that failed members still get gossip", func(c *memberlist.Config) any { return c.GossipToTheDeadTime }},
		{"interval of full state exchanges", func(c *memberlist.Config) any { return c.PushPullInterval }},
		{"approximate time to detect a failure among 10 members", func(c *memberlist.Config) any {
			return time.Duration(c.SuspicionMult)*c.ProbeInterval + c.ProbeInterval
		}},
	} {
		row := "| " + line.name + " |"
		for _, p := range Profiles {
			row += fmt.Sprintf(" %v |", line.value(p.memberlistConfig()))
		}
		rows = append(rows, row)
	}
	return rows
}
