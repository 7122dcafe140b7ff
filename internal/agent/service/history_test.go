package service

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/secgossip"
)

// restartHub returns the hub of the next run of the agent on web-1.
func restartHub(t *testing.T, h *Hub, now time.Time) *Hub {
	t.Helper()
	encoded, err := h.EncodeHistory(now)
	if err != nil {
		t.Fatal(err)
	}
	restarted := NewHub()
	if err := restarted.RestoreHistory(encoded); err != nil {
		t.Fatal(err)
	}
	restarted.RecordStart(now, "web-1")
	return restarted
}

func describeRecord(r *secgossipv1.EventRecord) string {
	text := r.GetUser().GetName() + string(r.GetUser().GetPayload()) + r.GetMember().GetType()
	for _, m := range r.GetMember().GetMembers() {
		text += " " + m.GetName()
	}
	return strings.TrimSpace(text + " " + r.GetMember().GetArrival())
}

// Each step is a member event such as "join web-2", a restart of the agent, or a pause. A host whose name ends with a
// quote has another key. Only web-3 has started after the first run of the agent.
func TestHistoryRecordsEachChangeOfAHostOnce(t *testing.T) {
	for name, test := range map[string]struct{ steps, expected string }{
		"existing cluster":    {"join web-1, join web-2, update web-2", ""},
		"first join":          {"join web-3, update web-3", "join web-3 first"},
		"join after restart":  {"join web-1, join web-2, restart, join web-1, join web-2, join web-4", "join web-4 first"},
		"return":              {"join web-2, leave web-2, restart, join web-2", "leave web-2, join web-2 return"},
		"repeated failure":    {"join web-2, failed web-2, restart, failed web-2", "failed web-2"},
		"old failure":         {"join web-2, failed web-2, wait, restart, restart, failed web-2", ""},
		"return after days":   {"failed web-2, wait, restart, join web-2", "join web-2 return"},
		"second failure":      {"failed web-2, join web-2, failed web-2", "failed web-2, join web-2 return, failed web-2"},
		"replacement":         {"evict web-2, restart, join web-2'", "evict web-2, join web-2 replacement"},
		"unseen replacement":  {"join web-2, restart, join web-2'", "join web-2 replacement"},
		"update is a join":    {"evict web-2, update web-2'", "evict web-2, join web-2 replacement"},
		"second eviction":     {"evict web-2, evict web-2, evict web-2'", "evict web-2, evict web-2"},
		"forgotten host":      {"join web-1, failed web-2, wait, reap web-2, restart, join web-2", "join web-2 first"},
		"long after eviction": {"join web-1, evict web-2, wait, restart, join web-2'", "join web-2 first"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, firstStart := NewHub(), time.Now()
				h.RecordStart(firstStart, "web-1")
				for step := range strings.SplitSeq(test.steps, ", ") {
					time.Sleep(time.Second)
					switch kind, host, _ := strings.Cut(step, " "); kind {
					case "restart":
						h = restartHub(t, h, time.Now())
					case "wait":
						time.Sleep(2 * historyRetention)
					default:
						m := secgossip.Member{Name: strings.TrimSuffix(host, "'"), Key: sha256.Sum256([]byte(host))}
						if host == "web-1" || host == "web-3" {
							m.Sequence = uint64(time.Now().UnixMilli())
						}
						h.PublishMemberEvent(time.Now(), "member-"+kind, []secgossip.Member{m})
					}
				}
				s, _ := h.Subscribe(nil, true)
				var got []string
				for _, r := range s.history {
					if text, isChange := strings.CutPrefix(describeRecord(r), "member-"); isChange {
						got = append(got, text)
					}
				}
				if got := strings.Join(got, ", "); got != test.expected {
					t.Errorf("got %q, expected %q", got, test.expected)
				}
			})
		})
	}
}

// An earlier release stored only the names of the hosts that had changed.
func TestUpgradeRecordsNoJoinOfAKnownHost(t *testing.T) {
	now := time.Now()
	encoded, err := proto.Marshal(&secgossipv1.StreamEventsResponse{Records: []*secgossipv1.EventRecord{
		newMemberRecord(now, kindStart, "web-1", ""), newMemberRecord(now, "member-join", "web-2", ""),
		newMemberRecord(now, "member-evict", "web-3", ""), newMemberRecord(now, "member-failed", "web-4", ""),
	}})
	h := NewHub()
	if err := errors.Join(err, h.RestoreHistory(encoded)); err != nil {
		t.Fatal(err)
	}
	h.RecordStart(now, "web-1")
	s, _ := h.Subscribe(nil, true)
	for i := range 5 {
		h.PublishMemberEvent(now, "member-join", []secgossip.Member{{Name: fmt.Sprint("web-", i+1)}})
	}
	records, _ := s.Take()
	var got []string
	for _, r := range records {
		got = append(got, describeRecord(r))
	}
	if expected := []string{"member-join web-3 replacement", "member-join web-4 return"}; !slices.Equal(got, expected) {
		t.Errorf("got %q, expected %q", got, expected)
	}
}

func TestHistoryHasTheLastDayAlsoAfterARestart(t *testing.T) {
	now, h := time.Now(), NewHub()
	h.PublishUserEvent(now.Add(-25*time.Hour), secgossip.Event{Name: "too-old"})
	h.RecordStart(now.Add(-4*time.Hour), "web-1")
	h.PublishMemberEvent(now.Add(-3*time.Hour), "member-failed", []secgossip.Member{{Name: "web-2"}})
	h.PublishUserEvent(now.Add(-2*time.Hour), secgossip.Event{Name: "deploy", Payload: []byte("v1")})
	h.PublishUserEvent(now.Add(-time.Hour), secgossip.Event{Name: "large", Payload: make([]byte, 513)})
	restarted := restartHub(t, h, now.Add(-time.Minute))
	evicted := []secgossip.Member{{Name: "web-3", Status: secgossip.StatusEvicted}}
	restarted.PublishMemberEvent(now, "member-evict", evicted)
	restarted.PublishMemberEvent(now, "member-failed", evicted)
	restarted.RecordClientEvictions(now, []secgossip.Revocation{
		{Verb: secgossip.VerbEvict, Name: "web-3", Issued: now, Before: now},
		{Verb: secgossip.VerbEvict, Name: "web-3", Client: true, Issued: now, Before: now},
		{Verb: secgossip.VerbEvict, Name: "ci", Client: true, Issued: now, Before: now},
		{Verb: secgossip.VerbEvict, Name: "repeated", Client: true, Issued: now, Before: now.Add(-25 * time.Hour)},
		{Verb: secgossip.VerbUnban, Name: "unbanned", Client: true, Issued: now, Before: now},
	})
	expect := func(filters []handler.Filter, want ...string) {
		t.Helper()
		s, _ := restarted.Subscribe(filters, true)
		var got []string
		for _, r := range s.history {
			got = append(got, describeRecord(r))
		}
		if !slices.Equal(got, want) {
			t.Errorf("filters %v: got %q, want %q", filters, got, want)
		}
	}
	expect(nil, "agent-start web-1", "member-failed web-2", "deployv1", "large", "agent-start web-1",
		"member-evict web-3", "client-evict ci")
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
