package problems

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/problem"
)

func TestStoredWarningOutlastsARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := new(cluster)
		a, b := c.start("a", 1), c.start("b", 1)
		b.Report([]string{"x"}, []problem.Problem{
			{Code: problem.HandlerFailed.Code, What: "failed", Severity: problem.Critical},
			{Code: problem.ClockWrong.Code, What: "clock", Severity: problem.Critical},
		}, time.Time{})
		a.acceptReport(c.sentPackets[0])
		expect := func(when string, expected ...string) {
			t.Helper()
			if got := texts(a.RemoteProblems()); !slices.Equal(got, expected) {
				t.Errorf("%s: got %q, expected %q", when, got, expected)
			}
		}
		c.start("b", 2)
		expect("after a quick restart", "b: failed")
		c.absentName = "b"
		time.Sleep(2 * reportLifetime)
		expect("during a long reboot", "b: failed")
		c.absentName = ""
		time.Sleep(restartGrace - time.Second)
		expect("after the return", "b: failed")
		time.Sleep(time.Second)
		expect("without a new report")
	})
}

func TestDismissalRightAfterARestartReachesMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := new(cluster)
		a, b := c.start("a", 1), c.start("b", 1)
		failure := problem.Problem{Code: problem.HandlerFailed.Code, What: "failed", Severity: problem.Critical}
		b.Report([]string{"x"}, []problem.Problem{failure}, time.Time{})
		a.acceptReport(c.sentPackets[0])
		b = c.start("b", 2)
		if c.report(b, "") != nil {
			t.Error("got an empty report after a plain start, expected none")
		}
		b.NoteWarningChange()
		a.acceptReport(c.report(b, ""))
		if got := a.RemoteProblems(); len(got) != 0 {
			t.Errorf("got %+v, expected no problem", got)
		}
	})
}

func TestFirstWarningNeverWaitsAndIsForwarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := new(cluster)
		a, b := c.start("a", 1), c.start("b", 1)
		for round := range 20 {
			if pause := b.TimeUntilNextReport(); pause > time.Millisecond {
				t.Fatalf("round %d: the warning waits for %v, expected no wait", round, pause)
			}
			isWarningForwarded := a.acceptReport(c.report(b, "failed"))
			time.Sleep(b.TimeUntilNextReport())
			if !a.acceptReport(c.report(b, "")) || !isWarningForwarded {
				t.Fatalf("round %d: a report of an honest host was not forwarded", round)
			}
		}
	})
}
