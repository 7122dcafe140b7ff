package service

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/secgossip"
)

// A client that may list members must not be able to occupy a CPU for minutes.
func TestMemberFilterTimesOut(t *testing.T) {
	members := []secgossip.Member{{Name: "web-1", Status: secgossip.StatusAlive, Tags: map[string]string{"role": "web"}}, {Name: "db-1"}}
	req := &secgossipv1.ListMembersRequest{Name: "web.*", Tags: map[string]string{"role": "w?eb"}}
	if chosen, err := filterMembers(t.Context(), slices.Clone(members), req); err != nil || len(chosen) != 1 || chosen[0].Name != "web-1" {
		t.Errorf("in time: got %v, %v, want web-1", chosen, err)
	}
	over, cancel := context.WithCancel(t.Context())
	cancel()
	chosen, err := filterMembers(over, members, req)
	if connect.CodeOf(err) != connect.CodeResourceExhausted || !strings.Contains(err.Error(), "5s") || chosen != nil {
		t.Errorf("when time is over: got %v, %v, want nobody and an error with the limit", chosen, err)
	}
}

func TestExpressionsThatWouldRunLongAreRefusedByTheAgentToo(t *testing.T) {
	long := "(" + strings.Repeat(".?", 120) + "){1000}"
	for want, req := range map[string]*secgossipv1.ListMembersRequest{
		"name: ":       {Name: long},
		"status: ":     {Status: long},
		`tag "role": `: {Tags: map[string]string{"role": long}},
	} {
		if _, err := filterMembers(t.Context(), nil, req); err == nil || !strings.HasPrefix(err.Error(), "invalid_argument: "+want) || !strings.Contains(err.Error(), "the limit is 1000") {
			t.Errorf("%s: got %v, want an error with the field and the limit", want, err)
		}
	}
}

func TestClientsOnTheInternetGetAKeepersPublicAddress(t *testing.T) {
	const all = "[2001:db8::3]:7946 203.0.113.3:7946 10.0.0.3:7946"
	for name, test := range map[string]struct{ caller, inUse, advertised, want string }{
		"internet":          {"198.51.100.9", "10.0.0.3", all, "203.0.113.3"},
		"IPv6":              {"2001:db8:1::9", "10.0.0.3", all, "2001:db8::3"},
		"other family":      {"2001:db8:1::9", "10.0.0.3", "10.0.0.3:7946 203.0.113.3:7946", "203.0.113.3"},
		"same network":      {"10.0.0.9", "10.0.0.3", all, "10.0.0.3"},
		"tunnel":            {"127.0.0.1", "10.0.0.3", all, "10.0.0.3"},
		"local socket":      {"", "10.0.0.3", all, "10.0.0.3"},
		"moved keeper":      {"198.51.100.9", "192.0.2.3", all, "192.0.2.3"},
		"no public address": {"198.51.100.9", "10.0.0.3", "10.0.0.3:7946", "10.0.0.3"},
	} {
		var advertised []netip.AddrPort
		for text := range strings.FieldsSeq(test.advertised) {
			advertised = append(advertised, netip.MustParseAddrPort(text))
		}
		caller, _ := netip.ParseAddr(test.caller)
		if got := addressForCaller(caller, netip.MustParseAddr(test.inUse), advertised); got.String() != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}

func TestListedAddressKeepsOnlyAPlainZone(t *testing.T) {
	for source, want := range map[string]string{"[fe80::1%eth0.7]:1": "fe80::1%eth0.7", "[fe80::1%lan@1]:1": "fe80::1"} {
		if got := memberMessage(secgossip.Member{Endpoint: netip.MustParseAddrPort(source)}).GetAddr(); got != want {
			t.Errorf("%s: got %q, want %q", source, got, want)
		}
	}
}
