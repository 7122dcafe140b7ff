package runner

import (
	"slices"
	"testing"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/question"
)

// The host still differs from the value, so the command must not report that the warnings are gone.
func TestDismissalNamesTheValueThatStillWarns(t *testing.T) {
	s := newFlushScene(t)
	s.followDeploy("exit 3")
	operator, _ := operatorOf(t, s.Runner)
	dismiss := func(as *homedir.Client) (dismissedCount int, values []string) {
		asked := question.Dismiss{Name: "app"}
		answer := must(t)(s.dismissWarnings(t.Context(), &link.DismissRequest{Raw: s.signQuery(as, asked.Request())}))
		report, err := asked.ParseAnswer(answer)
		check(t, err)
		return len(report.GetRuns()), report.GetValueWarnings()
	}
	s.fireSecret(operator)
	awaitStep(t, "the failed event", func() bool { return len(findProblems(s.Runner, problem.HandlerFailed)) > 0 })
	if count, values := dismiss(operator); count != 1 || len(values) > 0 || len(s.listProblems()) > 0 {
		t.Errorf("without a value: got %d runs, the values %q and the problems %v, expected only one run",
			count, values, s.listProblems())
	}
	s.storeValue("v1", true)
	awaitStep(t, "the failed value", func() bool { return len(findProblems(s.Runner, problem.ValueFailed)) > 0 })
	if count, values := dismiss(operator); count > 0 || !slices.Equal(values, []string{"deploy"}) {
		t.Errorf("with a failed value: got %d runs and the values %q, expected only deploy", count, values)
	}
	if _, values := dismiss(s.issueClient("event:app")); len(values) > 0 {
		t.Errorf("without the grant for the value: got the values %q, expected none", values)
	}
	if got := findProblems(s.Runner, problem.ValueFailed); len(got) != 1 {
		t.Errorf("got the warnings %v, expected that the value still has its warning", got)
	}
}
