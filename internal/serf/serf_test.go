package serf

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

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

// Scripts for Serf wait for these exact lines.
func TestLogLinesHaveSerfsFormat(t *testing.T) {
	local := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC).Local().Format("2006/01/02 15:04:05")
	for line, want := range map[string]string{
		`level=INFO msg="member event" event=member-join node=web-1 address=192.0.2.1:7946`:    "[INFO] serf: EventMemberJoin: web-1 192.0.2.1",
		`level=INFO msg="member event" event=member-failed node=web-1 address=[2001:db8::1]:7`: "[INFO] serf: EventMemberFailed: web-1 2001:db8::1",
		`level=INFO msg="member event" event=member-update node=web-1 address=192.0.2.1:7946`:  "[INFO] serf: EventMemberUpdate: web-1",
		`level=INFO msg="user event" event=deploy event_id=00 principal=alice`:                 "[INFO] agent: Received event: user-event: deploy",
		`level=INFO msg=query query=load event_id=00`:                                          "[INFO] agent: Received event: query: load",
		`level=ERROR msg="rpc failed" error="two \"words\"" n=1`:                               `[ERR] agent: rpc failed error="two \"words\"" n=1`,
		`level=WARN msg=x`: "[WARN] agent: x",
	} {
		if got := ConvertLogLine("time=2026-01-02T03:04:05Z " + line); got != local+" "+want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	for _, line := range []string{"", "==> running", "   Node name: 'x'", `time=x msg="open`, "a=b", "time=2026-01-02T03:04:05Z msg=x"} {
		if got := ConvertLogLine(line); got != line {
			t.Errorf("%q became %q", line, got)
		}
	}
	var out strings.Builder
	CopyLog(&out, strings.NewReader("==> secgossip agent running!\n    Profile: lan\ntime=2026-01-02T03:04:05Z level=INFO msg=x\nno end"))
	if want := "==> Serf agent running!\n    Profile: lan\n    " + local + " [INFO] agent: x\nno end"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

func FuzzLogLineNeverFails(f *testing.F) {
	f.Add(`time=2026-01-02T03:04:05Z level=INFO msg="member event" event=member- node=`)
	f.Add(`a="\x`)
	f.Fuzz(func(t *testing.T, line string) { ConvertLogLine(line) })
}
