package service

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/secgossip"
)

func TestHistoryHasTheLastDayAlsoAfterARestart(t *testing.T) {
	now, h := time.Now(), NewHub()
	both := []secgossip.Member{{Name: "web-1"}, {Name: "web-2"}}
	h.PublishUserEvent(now.Add(-25*time.Hour), secgossip.Event{Name: "too-old"})
	h.RecordStart(now.Add(-4*time.Hour), "web-1")
	h.PublishMemberEvent(now.Add(-4*time.Hour), "member-join", both)
	h.PublishMemberEvent(now.Add(-3*time.Hour), "member-failed", both[1:])
	h.PublishUserEvent(now.Add(-2*time.Hour), secgossip.Event{Name: "deploy", Payload: []byte("v1")})
	h.PublishUserEvent(now.Add(-time.Hour), secgossip.Event{Name: "large", Payload: make([]byte, 513)})
	encoded, err := h.EncodeHistory(now)
	restarted := NewHub()
	if err == nil {
		err = restarted.RestoreHistory(encoded)
	}
	if err != nil {
		t.Fatal(err)
	}
	restarted.RecordStart(now.Add(-meetingTime), "web-1")
	restarted.PublishMemberEvent(now.Add(-time.Second), "member-join", both)
	evicted := []secgossip.Member{{Name: "web-3", Status: secgossip.StatusEvicted}}
	restarted.PublishMemberEvent(now, "member-join", []secgossip.Member{{Name: "web-3"}})
	restarted.PublishMemberEvent(now, "member-evict", evicted)
	restarted.PublishMemberEvent(now, "member-failed", evicted)
	expect := func(filters []handler.Filter, want ...string) {
		t.Helper()
		s, _ := restarted.Subscribe(filters, true)
		var got []string
		for _, r := range s.history {
			text := r.GetUser().GetName() + string(r.GetUser().GetPayload()) + r.GetMember().GetType()
			for _, m := range r.GetMember().GetMembers() {
				text += " " + m.GetName()
			}
			got = append(got, text)
		}
		if !slices.Equal(got, want) {
			t.Errorf("filters %v: got %q, want %q", filters, got, want)
		}
	}
	expect(nil, "agent-start web-1", "member-failed web-2", "deployv1", "large", "agent-start web-1",
		"member-join web-2", "member-join web-3", "member-evict web-3")
	expect([]handler.Filter{{Kind: handler.KindUser, Name: "deploy"}}, "deployv1")

	var burst []string
	for i := range 3 * maxHistory {
		burst = append(burst, strconv.Itoa(i))
		restarted.PublishUserEvent(now, secgossip.Event{Name: burst[i]})
	}
	expect([]handler.Filter{{Kind: handler.KindMemberFailed}}, "member-failed web-2")
	expect([]handler.Filter{{Kind: handler.KindUser}}, burst[2*maxHistory:]...)
}

func TestEventForOtherHostsReachesOnlyStreamsWithTheHistory(t *testing.T) {
	h := NewHub()
	plain, _ := h.Subscribe(nil, false)
	page, _ := h.Subscribe(nil, true)
	h.recordEventForOtherHosts(time.Now(), secgossip.Event{Name: "canary"})
	later, _ := h.Subscribe(nil, true)
	if got, want := []int{len(plain.pendingRecords), len(page.pendingRecords), len(later.history)}, []int{0, 1, 1}; !slices.Equal(got, want) {
		t.Errorf("a plain stream, an open page and a later page have %v records, want %v", got, want)
	}
}

func TestHistoryKeepsKeysAndTargetsAcrossARestart(t *testing.T) {
	now, h := time.Now(), NewHub()
	many := slices.Repeat([]string{"a-long-name"}, 1000)
	h.PublishEpochEvent(now, secgossip.EpochEvent{Number: 2, Action: secgossip.EpochInstall})
	h.PublishEpochEvent(now, secgossip.EpochEvent{Number: 2, Action: secgossip.EpochUse})
	h.PublishUserEvent(now, secgossip.Event{Name: "all"})
	h.PublishUserEvent(now, secgossip.Event{Name: "one", Nodes: many[:1]})
	h.PublishUserEvent(now, secgossip.Event{Name: "many", Nodes: many})
	encoded, err := h.EncodeHistory(now)
	if err != nil {
		t.Fatal(err)
	}
	restarted := NewHub()
	if err := restarted.RestoreHistory(encoded); err != nil {
		t.Fatal(err)
	}
	s, _ := restarted.Subscribe(nil, true)
	var got []string
	for _, r := range s.history {
		targets := r.GetUser().GetTargets()
		got = append(got, fmt.Sprint(r.GetEpoch().GetAction(), r.GetUser().GetName(), " ", targets != nil, " ",
			len(targets.GetNodes())))
	}
	want := []string{"use false 0", "all true 0", "one true 1", "many false 0"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
