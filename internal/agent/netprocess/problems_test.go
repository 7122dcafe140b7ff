package netprocess

import (
	"slices"
	"strings"
	"testing"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/secgossip"
)

// problemTexts returns the descriptions of the problems.
func problemTexts(all []secgossip.Problem) (texts []string) {
	for _, p := range all {
		texts = append(texts, p.What)
	}
	return texts
}

func TestProblemsAreListedUntilCleared(t *testing.T) {
	var f problemSet
	f.Clear("port")
	f.Set("port", problem.Problem{What: "nobody reaches port 7946"})
	f.Set("port", problem.Problem{What: "nobody reaches port 7947"})
	f.Set("clock", problem.Problem{What: "the clock is wrong"})
	there := true
	f.SetWhile(func() bool { return there }, "alone", problem.Problem{What: "nobody answers"})
	if got := problemTexts(f.listActive()); !slices.Equal(got, []string{"nobody answers", "nobody reaches port 7947", "the clock is wrong"}) {
		t.Errorf("got %q", got)
	}
	there = false
	f.Clear("port")
	if got := problemTexts(f.listActive()); !slices.Equal(got, []string{"the clock is wrong"}) {
		t.Errorf("after two are over: %q", got)
	}
}

func TestProblemsOfHandlersNameTheNextStep(t *testing.T) {
	now := time.Now()
	slow := &link.Error{Code: problem.HandlerSlow.Code, Text: "it creeps", Fix: problem.Do("hurry")}
	failing := []link.Failure{{Event: "user:deploy", Time: now.UnixMicro(), Reason: "exit code 3"}}
	for _, test := range []struct {
		handler    link.Handler
		what, next string // expected substrings; empty if no problem is expected
	}{
		{link.Handler{}, "", ""},
		{link.Handler{Problem: slow, Failures: failing}, "is degraded: it creeps", "hurry"},
		{link.Handler{Failures: failing}, "failed for user:deploy at ", "To list the failed events"},
		{
			link.Handler{Failures: []link.Failure{{Event: "member-failed", Reason: "exit code 3"}}},
			"failed for member-failed at ", "`secgossip handlers runs`. This clears after a successful run",
		},
		{
			link.Handler{Record: &secgossipv1.Handler{Filters: []string{"set:deploy", "user:deploy"}}, Failures: failing},
			"failed for user:deploy at ", "roll back with `secgossip set deploy OLD-VALUE`",
		},
		{
			link.Handler{
				Record:   &secgossipv1.Handler{Filters: []string{"set:greet", "user:greet"}},
				Failures: []link.Failure{{Event: "user:greet", Reason: "exit code 3"}},
			},
			"failed for user:greet at ", "To list the failed events",
		},
		{link.Handler{Failures: []link.Failure{{Event: "user:deploy", Time: now.UnixMicro()}}}, "may not have done all of its work for user:deploy at ", "what was denied"},
		{
			link.Handler{
				Record:   &secgossipv1.Handler{Name: "actions/dump"},
				Failures: []link.Failure{{Event: "user:dump", IsInterrupted: true}},
			},
			"was interrupted for user:dump at ", "`secgossip handlers dismiss dump`",
		},
		{link.Handler{Record: &secgossipv1.Handler{Dropped: 7}, LastDropped: now.Add(-time.Minute).UnixMicro()}, "left 7 events unhandled", "`queue`"},
		{
			link.Handler{Record: &secgossipv1.Handler{Action: true, Dropped: 7}, LastDropped: now.UnixMicro()},
			"left 7 events unhandled", "fire fewer events",
		},
		{
			link.Handler{Record: &secgossipv1.Handler{Action: true}, Problem: &link.Error{Code: "handler-slow"}},
			"is degraded", "fire fewer events",
		},
		{link.Handler{Record: &secgossipv1.Handler{Dropped: 7}, LastDropped: now.Add(-dropWarningPeriod).UnixMicro()}, "", ""},
	} {
		all := handlerProblems(test.handler, func(name string) bool { return name == "deploy" }, now)
		if test.what == "" && len(all) == 0 {
			continue
		}
		if len(all) != 1 || test.what == "" || !strings.Contains(all[0].What, test.what) || !strings.Contains(all[0].Next, test.next) || all[0].Cause == "" {
			t.Errorf("%+v: got %+v, want %q, %q", test.handler, all, test.what, test.next)
		}
	}
}

func TestFullListOfFailuresMayBeIncomplete(t *testing.T) {
	for count, want := range map[int]bool{15: false, 16: true} {
		job := link.Handler{Failures: slices.Repeat([]link.Failure{{Event: "user:block", Reason: "exit code 1"}}, count)}
		got := failedRunProblems("block", job, nil)[0].What
		if strings.HasSuffix(got, "there may be more") != want {
			t.Errorf("%d failures: got %q, want the remark: %t", count, got, want)
		}
	}
}

func TestProblemsOmitTheCommandLine(t *testing.T) {
	for spec, want := range map[string]string{
		"user:deploy=TOKEN=hunter2 /srv/deploy": "handler user:deploy=... failed",
		"user:deploy=TOKEN=hunter2;/srv/deploy": "handler user:deploy=... failed",
		"user:deploy=/srv/deploy":               "handler user:deploy=/srv/deploy failed",
	} {
		h := link.Handler{
			Record: &secgossipv1.Handler{Name: spec}, Spec: spec,
			Failures: []link.Failure{{Event: "user:deploy", Reason: "exit code 1"}},
		}
		got := problemTexts(handlerProblems(h, nil, time.Now()))
		if len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("%s: got %q, want %q", spec, got, want)
		}
	}
}
