package main

import (
	"testing"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/problem"
)

func TestFixesForTheHostOfTheAgentNameItOnALaptop(t *testing.T) {
	laptop := &env{homeDir: "bob"}
	for _, test := range []struct {
		code, next, want string
		nodes            []string
	}{
		{next: "`secgossip pki move-root f`", want: "on web-1: `secgossip pki move-root f`"},
		{code: problem.RootBackupOnHost.Code, next: "delete both", want: "on web-1: delete both"},
		{next: "`secgossip members`", want: "`secgossip --home bob members`"},
		{next: "`secgossip keys rotate`", want: "`secgossip --home bob keys rotate`"},
		{next: "`keeper: secgossip pki issue`", want: "`secgossip pki issue`"},
		{code: problem.RootOnHost.Code, nodes: []string{"web-2"}, next: "on web-2: move it", want: "on web-2: move it"},
	} {
		p := &secgossipv1.Problem{Code: test.code, Nodes: test.nodes}
		p.Next = problem.ParseReleasedFix(test.next).String()
		p.Commands = problem.HostsOf(problem.Problem{Next: test.next})
		nameHostInFixes([]*secgossipv1.Problem{p}, "web-1")
		var view healthView
		view.addProblem(p)
		if got := laptop.localizeHint(view.Warnings[0].Fix); got != test.want {
			t.Errorf("%s: got %q, want %q", test.next, got, test.want)
		}
	}
}
