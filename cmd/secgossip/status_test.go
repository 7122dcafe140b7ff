package main

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

// healthyAnswers returns the responses of node a's agent in a healthy cluster of three nodes.
func healthyAnswers(now time.Time) healthAnswers {
	section := func(pairs ...string) *secgossipv1.InfoSection {
		values := make(map[string]string)
		for pair := range slices.Chunk(pairs, 2) {
			values[pair[0]] = pair[1]
		}
		return &secgossipv1.InfoSection{Values: values}
	}
	info := &secgossipv1.GetInfoResponse{Sections: map[string]*secgossipv1.InfoSection{
		"agent": section("name", "a", "cluster", "demo"), "clock": section("offset", "0s", "right", "yes"),
	}}
	keys := &secgossipv1.ListKeysResponse{
		Keeper: "a", RotateEveryS: 3600,
		Epochs: []*secgossipv1.Epoch{{Number: 7, Primary: true, Created: timestamppb.New(now.Add(-time.Minute))}},
	}
	members := new(secgossipv1.ListMembersResponse)
	for _, name := range []string{"a", "b", "d"} {
		m := &secgossipv1.Member{Name: name, Status: "alive", Path: "udp"}
		if name == "a" {
			m.Path = ""
		}
		members.Members = append(members.Members, m)
		keys.Nodes = append(keys.Nodes, &secgossipv1.NodeEpoch{Node: name, Status: "alive", Epoch: 7})
	}
	return healthAnswers{info: info, keys: keys, members: members}
}

func TestStatusPrintsProblemsAndSetsTheExitCode(t *testing.T) {
	now := time.Now()
	full := &secgossipv1.Problem{Nodes: []string{"b"}, What: "b: files cannot be written", Next: "free disk space", Severity: "critical"}
	silent := &secgossipv1.Problem{What: "no answer from d", Next: "look there", Severity: "critical", Unanswered: true}
	advice := &secgossipv1.Problem{What: "the root is on this host", Next: "export it", Severity: "advice"}
	for name, test := range map[string]struct {
		problems []*secgossipv1.Problem
		code     int
		says     string // expected end of the output
	}{
		"nothing":      {nil, exitDone, "\nAll is well.\n"},
		"another host": {[]*secgossipv1.Problem{full}, exitFailed, "\nWARNING: b: files cannot be written.\n  next: free disk space\n"},
		"silence":      {[]*secgossipv1.Problem{silent}, exitSilent, "\nWARNING: no answer from d.\n  next: look there\n"},
		"both":         {[]*secgossipv1.Problem{silent, full}, exitFailed, "\n  next: free disk space\n"},
		"advice":       {[]*secgossipv1.Problem{advice}, exitDone, "\nTO DO: the root is on this host.\n  next: export it\n"},
		"an old agent": {problemsOfOldAgent(healthyAnswers(now)), exitDone, "\n  next: upgrade secgossip there, and restart the agent\n"},
	} {
		answers := healthyAnswers(now)
		answers.problems = test.problems
		view := healthOf(answers, now)
		var said strings.Builder
		describeHealth(&said, view)
		err := view.asError()
		code := exitDone
		if err != nil {
			code = exitCode(err)
		}
		if code != test.code || err != nil && hintOf(err).String() == "" || !strings.HasSuffix(said.String(), test.says) {
			t.Errorf("%s: exit code %d (%v), %q; want %d, %q", name, code, err, said.String(), test.code, test.says)
		}
		if wantsAll := test.problems == nil; strings.Contains(said.String(), "All is well") != wantsAll {
			t.Errorf("%s: %q", name, said.String())
		}
	}
}

// A suspect member is not yet a problem, but status must not print "All is well".
func TestStatusIsNotAllWellWhileMembersAreSuspect(t *testing.T) {
	answers := healthyAnswers(time.Now())
	answers.members.Members[1].Status = "suspect"
	view := healthOf(answers, time.Now())
	var said strings.Builder
	describeHealth(&said, view)
	if err := view.asError(); err != nil || strings.Contains(said.String(), "All is well") || !strings.Contains(said.String(), "No answer yet from 1 of the members") {
		t.Errorf("got %q (%v)", said.String(), err)
	}
}

// A rolling upgrade is not a failure. An older agent omits the section about held-back features.
func TestStatusListsFeaturesThatWaitForUpgrades(t *testing.T) {
	const what, next = "not available on b (older version): x", "upgrade secgossip on b"
	answers := healthyAnswers(time.Now())
	for _, test := range []struct {
		section *secgossipv1.InfoSection
		says    string
	}{
		{nil, "\nAll is well.\n"},
		{new(secgossipv1.InfoSection), "\nAll is well.\n"},
		{&secgossipv1.InfoSection{Values: map[string]string{what: next}}, "\nAll is well.\n\nNote: " + what + ".\n  next: " + next + "\n"},
		{&secgossipv1.InfoSection{Values: map[string]string{what: next, what + "y": next, "z": "wait"}},
			"\nAll is well.\n\nNote: " + what + ".\nNote: " + what + "y.\n  next: " + next + "\n\nNote: z.\n  next: wait\n"},
	} {
		answers.info.Sections["held_back"] = test.section
		view := healthOf(answers, time.Now())
		var said strings.Builder
		describeHealth(&said, view)
		if err := view.asError(); err != nil || !strings.HasSuffix(said.String(), test.says) {
			t.Errorf("%v: got %q (%v), want %q at the end and no error", test.section, said.String(), err, test.says)
		}
	}
}

func TestStatusWaitConditionsMatchTheClusterState(t *testing.T) {
	now := time.Now()
	view := func(change func(*secgossipv1.ListKeysResponse, *secgossipv1.ListMembersResponse)) healthView {
		answers := healthyAnswers(now)
		change(answers.keys, answers.members)
		return healthOf(answers, now)
	}
	fine := view(func(*secgossipv1.ListKeysResponse, *secgossipv1.ListMembersResponse) {})
	behind := view(func(k *secgossipv1.ListKeysResponse, _ *secgossipv1.ListMembersResponse) { k.Nodes[2].Epoch = 8 })
	away := view(func(_ *secgossipv1.ListKeysResponse, m *secgossipv1.ListMembersResponse) { m.Members[2].Path = "" })
	failed := view(func(k *secgossipv1.ListKeysResponse, m *secgossipv1.ListMembersResponse) {
		k.Nodes[2].Status, m.Members[2].Status = "failed", "failed"
	})
	newer := view(func(k *secgossipv1.ListKeysResponse, _ *secgossipv1.ListMembersResponse) { k.Epochs[0].Number = 8 })
	none := view(func(k *secgossipv1.ListKeysResponse, m *secgossipv1.ListMembersResponse) {
		k.Epochs, k.Nodes, m.Members = nil, k.Nodes[:1], m.Members[:1] // like a newly started agent with its keyring in memory
		k.Nodes[0].Epoch = 0
	})

	converged := condition(t, "converged")
	if !converged(fine) || !converged(failed) || converged(behind) || converged(away) {
		t.Errorf("converged: all well %t, one failed %t, one on another epoch %t, one out of reach %t; want true, true, false, false",
			converged(fine), converged(failed), converged(behind), converged(away))
	}
	if converged(none) {
		t.Error("an agent without an epoch, which has met nobody, calls that converged")
	}
	rotated := condition(t, "rotated")
	before, still := rotated(fine), rotated(fine)
	if before || still || !rotated(newer) {
		t.Error("rotated: before a newer epoch is in use, or not when it is")
	}
	if _, err := conditionFor("evicted"); !errors.Is(err, errUsage) {
		t.Errorf("for something else: %v, want a usage error", err)
	}
}

func condition(t *testing.T, word string) func(healthView) bool {
	t.Helper()
	reached, err := conditionFor(word)
	if err != nil {
		t.Fatal(err)
	}
	return reached
}
