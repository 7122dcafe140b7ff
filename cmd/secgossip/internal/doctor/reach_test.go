package doctor

import (
	"strings"
	"testing"
)

func TestProbeResultsIdentifyTheNetworkFault(t *testing.T) {
	const at = "203.0.113.2:7946"
	all := EndpointResult{at, true, true, "yes"}
	for name, test := range map[string]struct {
		heard []EndpointResult // one result per member
		seen  string
		what  string // expected text; empty if no finding is expected
		next  string
	}{
		"nothing":              {[]EndpointResult{all}, at, "", ""},
		"one of two":           {[]EndpointResult{{at, false, false, "silent"}, all}, at, "", ""},
		"no way from there":    {[]EndpointResult{{at, false, false, ""}}, "", "", ""},
		"a firewall":           {[]EndpointResult{{at, false, false, "silent"}}, at, "no member reaches this host", "7946"},
		"UDP dropped":          {[]EndpointResult{{at, false, false, "yes"}}, "", "no UDP packet of other members", "7946"},
		"TCP refused":          {[]EndpointResult{{at, true, true, "refused"}}, at, "no member can open a TCP connection", "7946"},
		"a small MTU":          {[]EndpointResult{{at, true, false, "yes"}}, at, "packets of 1,244 bytes do not", "ip link set mtu 1280"},
		"port mapping":         {[]EndpointResult{{at, false, false, "refused"}}, "198.51.100.7:40000", "no member reaches", "others see it at 198.51.100.7"},
		"another host's":       {[]EndpointResult{{at, false, false, "stranger"}}, "203.0.113.9:7946", "another host answers at " + at, "others see it at 203.0.113.9"},
		"an address of itself": {nil, at, "", ""},
		"behind a router":      {[]EndpointResult{{"192.168.7.2:7946", false, false, "silent"}}, "198.51.100.7:40000", "", ""},
		"in one network":       {[]EndpointResult{{"192.168.7.2:7946", false, false, "silent"}}, "192.168.7.2:7946", "no member reaches", "7946"},
	} {
		var heard []ProbeReport
		for _, e := range test.heard {
			heard = append(heard, ProbeReport{SeenFrom: test.seen, Endpoints: []EndpointResult{e}})
		}
		found := CheckReachability(heard)
		if test.what == "" && len(found) == 0 {
			continue
		}
		if len(found) != 1 || test.what == "" || !strings.Contains(found[0].Description, test.what) || !strings.Contains(found[0].NextStep, test.next) || found[0].Cause == "" {
			t.Errorf("%s: got %+v, want %q and %q", name, found, test.what, test.next)
		}
	}
}
