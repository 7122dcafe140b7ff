package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/test/hostiletext"
)

// topPage returns a page for a cluster with three members, plus the given number of healthy members.
func topPage(more int) page {
	now := time.Now()
	answers := healthyAnswers(now)
	members := answers.members
	for i := range more {
		members.Members = append(members.Members, &secgossipv1.Member{Name: fmt.Sprintf("more-%03d", i), Status: "alive", Path: "udp"})
	}
	members.Members[1].Status = "left"
	members.Members[2].Status = "failed"
	answers.problems = []*secgossipv1.Problem{{What: "no answer from d", Next: "look there", Unanswered: true}}
	return page{now: now, width: 80, height: 24, view: clusterView{
		SeenAt: now, Health: healthOf(answers, now), Members: buildWatchedMembers(members.GetMembers(), "a"),
	}}
}

func userRecord(payload string) *secgossipv1.EventRecord {
	event := &secgossipv1.UserEvent{EventId: payload, Name: "deploy", Principal: "ops", Payload: []byte(payload)}
	return &secgossipv1.EventRecord{Seen: timestamppb.Now(), Kind: &secgossipv1.EventRecord_User{User: event}}
}

func TestTopShowsTroubleFirstAndTheNewestEvent(t *testing.T) {
	p := topPage(200)
	for i := range maxWatchedEvents {
		p.view.Events = addEvents(p.view.Events, []*secgossipv1.EventRecord{userRecord(fmt.Sprint("v", 2*i)), userRecord(fmt.Sprint("v", 2*i+1))})
	}
	if len(p.view.Events) != maxWatchedEvents {
		t.Errorf("%d events are kept, want %d", len(p.view.Events), maxWatchedEvents)
	}
	lines := p.lines()
	text := strings.Join(lines, "\n")
	heading := slices.IndexFunc(lines, func(l string) bool { return strings.HasPrefix(l, "NODE") })
	if heading < 0 || !strings.HasPrefix(lines[heading+1], "d ") || !strings.Contains(lines[heading+1], "failed") {
		t.Errorf("the failed member is not the first:\n%s", text)
	}
	events := slices.Index(lines, "EVENTS (times in UTC)")
	if events < 0 || !strings.HasSuffix(lines[events+1], fmt.Sprint("deploy v", 2*maxWatchedEvents-1, " by ops")) {
		t.Errorf("the newest event is not the first:\n%s", text)
	}
	if !strings.Contains(text, "WARNING: no answer from d") || !strings.Contains(text, "more below") {
		t.Errorf("a warning, or what does not fit, is not mentioned:\n%s", text)
	}
}

func TestTopShowsAdviceIfThereAreNoWarnings(t *testing.T) {
	for _, test := range []struct {
		problems []*secgossipv1.Problem
		says     string
	}{
		{nil, "All is well."},
		{[]*secgossipv1.Problem{{What: "the root is on this host", Next: "export it", Severity: "advice"}}, "TO DO: the root is on this host"},
	} {
		answers := healthyAnswers(time.Now())
		answers.problems = test.problems
		p := page{now: time.Now(), width: 80, height: 24, view: clusterView{SeenAt: time.Now(), Health: healthOf(answers, time.Now())}}
		if got := p.headLines(); len(got) < 2 || got[1] != test.says {
			t.Errorf("got %q, want %q", got, test.says)
		}
	}
}

func TestTopShowsTheOutputOfFailedHandlers(t *testing.T) {
	p := topPage(0)
	run := runView{HasStarted: true, Event: "user", Name: "deploy", ExitCode: 1, Stdout: []byte("begin\n"), Stderr: []byte("one\n\tdisk\x1b[2J full\r\n")}
	other := run
	other.Stdout = []byte("other\n")
	p.view.failedRuns = mergeFailedRuns([]failingRun{viewOfFailedRun("d", run, nil), viewOfFailedRun("c", other, nil), viewOfFailedRun("b", run, nil), viewOfFailedRun("b", run, nil)})
	for height, want := range map[int]string{24: "b, d, user:deploy, exit 1:\n    one\n    \"    disk\\x1b[2J full\"\n", 50: "exit 1:\n    begin\n    one\n    \"    disk"} {
		p.height = height
		if text := strings.Join(p.lines(), "\n"); !strings.Contains(text, want) {
			t.Errorf("%d lines: no %q:\n%s", height, want, text)
		}
	}
}

func TestTopShowsTheOutcomeOfAnEvent(t *testing.T) {
	p := topPage(0)
	p.view.Members = convertAll([]string{"a", "b", "c", "d"}, func(name string) watchedMember {
		return watchedMember{memberView: memberView{Name: name, Status: "alive"}}
	})
	p.view.Events = addEvents(nil, []*secgossipv1.EventRecord{userRecord("v1")})
	for want, hosts := range map[string][]hostOutcome{
		"":                                     {{Node: "a"}, {Node: "b"}},
		"[running on 1, ran on 1] ":            {{Node: "a", WaitingCount: 1}, {Node: "b", Runs: 2}, {Node: "c"}, {Node: "d"}},
		"[FAILED on a, b, ran on at least 1] ": {{Node: "a", Runs: 1, DroppedCount: 1}, {Node: "b", RemovedCount: 1}, {Node: "c", Runs: 1}},
		"[FAILED on b, ran on at least 1] ":    {{Node: "a", Runs: 1}, {Node: "b", Runs: 1, MissedCount: 1}},
		"[FAILED on a, ran on at least 1] ":    {{Node: "a", WaitingCount: 1, Runs: 1, Failures: 1}, {Node: "b", Runs: 1}},
		"[FAILED on a, b, c and 1 more] ":      {{Node: "a", Failures: 1}, {Node: "b", Failures: 1}, {Node: "c", Failures: 1}, {Node: "d", Failures: 1}},
	} {
		p.view.Outcomes = map[string][]hostOutcome{p.view.Events[0].EventID: hosts}
		if text := strings.Join(p.lines(), "\n"); !strings.Contains(text, " "+want+"deploy v1 by ops") {
			t.Errorf("no %q:\n%s", want, text)
		}
	}
}

func TestTopScrollsToTheLastMemberAndNoFurther(t *testing.T) {
	p := topPage(200)
	for range 1000 {
		if !p.handleKey("\x1b[B") {
			t.Fatal("an arrow key ends it")
		}
	}
	if text := strings.Join(p.lines(), "\n"); !strings.Contains(text, "\nb ") {
		t.Errorf("the last member, who has left, is not there:\n%s", text)
	}
	for range 1000 {
		p.handleKey("\x1b[A")
	}
	if text := strings.Join(p.lines(), "\n"); !strings.Contains(text, "\nd ") {
		t.Errorf("the first member is not there again:\n%s", text)
	}
	if p.handleKey("q") {
		t.Error("q does not end it")
	}
}

func TestTopShowsTheCauseInTheOutputOfAnAction(t *testing.T) {
	p := topPage(0)
	run := runView{HasStarted: true, ExitCode: 1, Stderr: []byte("secgossip: error: action: exit code 1\n")}
	action := "started\ncannot open the database\nexited\nfailed\napp is not healthy\n"
	p.height, p.view.failedRuns = 24, []failingRun{viewOfFailedRun("a", run, []byte(action))}
	if text := strings.Join(p.lines(), "\n"); !strings.Contains(text, "cannot open the database") {
		t.Errorf("the page lacks the cause:\n%s", text)
	}
}

// Text from the network is escaped, and the page never exceeds the size of the terminal.
func TestTopFitsEveryTerminalWithHostileText(t *testing.T) {
	p := topPage(3)
	for i, text := range hostiletext.Texts(1, 300, "canary") {
		p.view.Members[0].Name, p.view.Members[1].Tags = text, map[string]string{text: text}
		p.view.Problem, p.view.MissingEventsReason = strings.Repeat(text, i%2), text
		p.view.Health.Warnings[0].Description = text
		p.view.failedRuns = []failingRun{viewOfFailedRun(text, runView{Event: text, Error: text, Stdout: []byte(text)}, nil)}
		p.view.Events = addEvents(p.view.Events, []*secgossipv1.EventRecord{userRecord(text)})
		p.width, p.height = i%90, i%40
		lines := p.lines()
		if p.height > 0 && len(lines) > p.height {
			t.Fatalf("%d lines on a terminal of %d", len(lines), p.height)
		}
		for _, line := range lines {
			if len([]rune(line)) > p.width || safeText(line) != line {
				t.Fatalf("a terminal of %d columns gets %q", p.width, line)
			}
		}
	}
}
