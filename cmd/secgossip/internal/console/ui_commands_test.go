package console

import (
	"cmp"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/activity"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/doctor"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/problem"
)

func addHome(fix problem.Fix) string { return fix.Format(func(string) string { return "--home h " }) }

// failedRollout holds a change that has failed on host a.
func failedRollout(name, text string) []activity.Change {
	runs := []activity.Run{{Node: "a", State: activity.Failed, IsLatest: true}}
	return []activity.Change{{ID: "1", Name: name, Text: text, Runs: runs}}
}

func fitValue(name, raw string) activity.Value {
	return activity.Value{
		Name: name, Text: term.InputText([]byte(raw)), RawText: raw, IsFitForRollback: true,
		Hosts: []activity.HostValue{{Node: "a"}},
	}
}

const trustedAdvice = "set a value that you trust"

func TestPageOffersOnlyExactRollbacksWithTheHome(t *testing.T) {
	for raw, want := range map[string]string{
		"v1":       "`secgossip --home h set deploy v1`",
		"a  b":     "`secgossip --home h set deploy 'a  b'`",
		"\xff\x01": "",
		"a\x00b":   "",
		"v1\n":     "",
	} {
		value := fitValue("deploy", raw)
		warning := doctor.Finding{Fix: problem.Do("roll back with {}", problem.Here(cluster.FormatRollback("deploy", raw)))}
		next, rollback := formatNextStep(warning, []activity.Value{value}, addHome)
		advice := buildRelease(value, failedRollout("deploy", "v2"), addHome).Advice
		if !strings.Contains(advice, cmp.Or(want, trustedAdvice)) || rollback != want {
			t.Errorf("%q: got %q for the value and %q for the warning, want %q", raw, advice, rollback, want)
		}
		if hasPlaceholder := strings.Contains(next, "deploy OLD-VALUE"); hasPlaceholder != (want == "") {
			t.Errorf("%q: got the step %q, want a placeholder: %t", raw, next, want == "")
		}
	}
}

func TestPageOffersNoUnfitRollback(t *testing.T) {
	unfit := fitValue("deploy", "v1")
	unfit.IsFitForRollback = false
	for _, value := range []activity.Value{unfit, fitValue("a;b", "v1"), fitValue("deploy", "v2")} {
		got := buildRelease(value, failedRollout(value.Name, "v2"), addHome).Advice
		if !strings.Contains(got, trustedAdvice) {
			t.Errorf("%+v: got %q, want %q", value, got, trustedAdvice)
		}
	}
}

func TestRollbackReachesHostsThatHandleOnlyEvents(t *testing.T) {
	value := fitValue("deploy", "v1")
	value.Hosts = nil
	got, want := buildRelease(value, failedRollout("deploy", "v2"), addHome).Advice, "event --node a deploy v1`"
	if !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
