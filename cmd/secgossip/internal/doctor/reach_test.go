package doctor

import (
	"strings"
	"testing"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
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
		"a firewall":           {[]EndpointResult{{at, false, false, "silent"}}, at, "no other host reaches this host", "7946"},
		"UDP dropped":          {[]EndpointResult{{at, false, false, "yes"}}, "", "no UDP traffic from other hosts", "7946"},
		"TCP refused":          {[]EndpointResult{{at, true, true, "refused"}}, at, "other hosts cannot open a TCP connection", "7946"},
		"a small MTU":          {[]EndpointResult{{at, true, false, "yes"}}, at, "1,244-byte packets do not", "ip link set mtu 1280"},
		"port mapping":         {[]EndpointResult{{at, false, false, "refused"}}, "198.51.100.7:40000", "no other host reaches", "others see it at 198.51.100.7"},
		"a move":               {[]EndpointResult{{at, false, false, "silent"}}, "203.0.113.22:7946", "no other host reaches", "--via HOST --advertise ADDRESS` on the laptop, or in config.yaml. Otherwise, open"},
		"another host's":       {[]EndpointResult{{at, false, false, "stranger"}}, "203.0.113.9:7946", "another host answers at " + at, "others see it at 203.0.113.9"},
		"an address of itself": {nil, at, "", ""},
		"behind a router":      {[]EndpointResult{{"192.168.7.2:7946", false, false, "silent"}}, "198.51.100.7:40000", "", ""},
		"in one network":       {[]EndpointResult{{"192.168.7.2:7946", false, false, "silent"}}, "192.168.7.2:7946", "no other host reaches", "7946"},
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

func TestUnreachablePrivateAddressesGetANote(t *testing.T) {
	const public = "203.0.113.2:7946"
	silent := EndpointResult{Endpoint: "10.0.0.2:7946", Stream: "silent"}
	for name, test := range map[string]struct {
		own                      []EndpointResult
		seen, peerAddr, peerPath string
		want                     string
	}{
		"a cloud host":    {own: []EndpointResult{silent}, seen: public, want: "see it at 203.0.113.2"},
		"with advertise":  {own: []EndpointResult{silent, {public, true, true, "yes"}}, seen: public},
		"a firewall":      {own: []EndpointResult{silent}, seen: silent.Endpoint},
		"a peer far away": {peerAddr: "10.1.0.3", peerPath: "forwarded", want: "for web-3"},
		"a peer nearby":   {peerAddr: "10.0.0.3", peerPath: "udp"},
		"a public peer":   {peerAddr: "2001:db8::3", peerPath: "forwarded"},
	} {
		got := ""
		for _, note := range CheckAdvertised([]ProbeReport{{SeenFrom: test.seen, Endpoints: test.own}},
			[]*secgossipv1.Member{{Name: "web-3", Addr: test.peerAddr, Path: test.peerPath}}) {
			got += note.Description
		}
		if !strings.Contains(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestAPrivateAddressIsNotOfferedAsThePublicAddress(t *testing.T) {
	closed := EndpointResult{Endpoint: "203.0.113.2:7946", Stream: "silent"}
	found := CheckReachability([]ProbeReport{{SeenFrom: "10.0.0.2:7946", Endpoints: []EndpointResult{closed}}})
	if len(found) != 1 || strings.Contains(found[0].NextStep, "10.0.0.2") {
		t.Errorf("got %+v, want one finding without the private address", found)
	}
}

func TestAClosedPublicPortMayStayClosedOnlyInAPrivateNetwork(t *testing.T) {
	closed := EndpointResult{Endpoint: "203.0.113.2:7946", Stream: "silent"}
	for seenFrom, want := range map[string]bool{"10.0.0.2:7946": true, "203.0.113.2:7946": false} {
		found := CheckReachability([]ProbeReport{{SeenFrom: seenFrom, Endpoints: []EndpointResult{closed}}})
		if len(found) != 1 || strings.Contains(found[0].NextStep, "change nothing") != want {
			t.Errorf("seen from %s: got %+v, want one finding that allows the closed port: %t", seenFrom, found, want)
		}
	}
}
