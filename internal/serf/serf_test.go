package serf

import (
	"errors"
	"slices"
	"strings"
	"testing"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

func TestMembersAreChosenAsInSerf(t *testing.T) {
	members := toSerfMembers([]*secgossipv1.Member{
		{Name: "a", Addr: "192.0.2.1", Status: "alive", Tags: map[string]string{"role": "web"}},
		{Name: "ab", Addr: "2001:db8::1", Status: "suspect"},
		{Name: "b", Addr: "192.0.2.2", Status: "evicted", Tags: map[string]string{"role": "db"}},
		{Name: "c", Addr: "192.0.2.3", Status: "left"},
	})
	if len(members[0].Addr) != 4 || len(members[1].Addr) != 16 {
		t.Errorf("got addresses %v and %v", members[0].Addr, members[1].Addr)
	}
	for name, test := range map[string]struct {
		filter Filter
		want   string
	}{
		"all":                       {Filter{}, "a ab b c"},
		"a suspect lives":           {Filter{Status: "alive"}, "a ab"},
		"an evicted one has failed": {Filter{Status: "failed"}, "b"},
		"whole names":               {Filter{Name: "a"}, "a"},
		"a missing tag is empty":    {Filter{Tags: map[string]string{"role": ""}}, "ab c"},
		"so it fits this":           {Filter{Tags: map[string]string{"role": "(web)?"}}, "a ab c"},
		"all must fit":              {Filter{Name: "a.*", Tags: map[string]string{"role": "web", "zone": ""}}, "a"},
		"no group around the text":  {Filter{Name: "x|b"}, "ab b"},
		"nobody":                    {Filter{Name: "x"}, ""},
	} {
		chosen, err := test.filter.Choose(members)
		var names []string
		for _, m := range chosen {
			names = append(names, m.Name)
		}
		if got := strings.Join(names, " "); got != test.want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, test.want)
		}
	}
	for _, f := range []Filter{{Name: "("}, {Status: "["}, {Tags: map[string]string{"a": "("}}} {
		if _, err := f.Choose(members); !errors.Is(err, ErrExpression) {
			t.Errorf("%v: got %v", f, err)
		}
	}
}

func TestStreamsAcceptOnlySerfsFilters(t *testing.T) {
	for text, want := range map[string]string{
		"": "*", "*": "*", "user": "user", "user:deploy,query:load,member-join": "user:deploy query:load member-join",
		"user,": "", "member-evict": "", "epoch": "", "member-join:x": "", "nonsense": "", " user": "",
	} {
		got, err := parseStreamFilters(text)
		if (err == nil) != (want != "") || !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("%q: got %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestEventsUnknownToSerfAreOmitted(t *testing.T) {
	for kind, known := range map[string]bool{"member-join": true, "member-evict": false, "member-quarantine": false} {
		record := &secgossipv1.EventRecord{Kind: &secgossipv1.EventRecord_Member{Member: &secgossipv1.MemberEvent{Type: kind}}}
		if got := toSerfRecord(record, nil); (got != nil) != known {
			t.Errorf("%s: got %v", kind, got)
		}
	}
	if got := toSerfRecord(&secgossipv1.EventRecord{Kind: &secgossipv1.EventRecord_Epoch{Epoch: new(secgossipv1.EpochEvent)}}, nil); got != nil {
		t.Errorf("an epoch: got %v", got)
	}
}
