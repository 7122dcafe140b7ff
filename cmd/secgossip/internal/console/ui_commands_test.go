package console

import (
	"strings"
	"testing"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/activity"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/doctor"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/ui"
	"github.com/secgossip/secgossip/internal/problem"
)

func addHome(fix problem.Fix) string { return fix.Format(func(string) string { return "--home h " }) }

func TestPageOffersOnlyExactRollbacksWithTheHome(t *testing.T) {
	for raw, want := range map[string]string{
		"v1":       "`secgossip --home h set --wait deploy v1`",
		"a  b":     "`secgossip --home h set --wait deploy 'a  b'`",
		"\xff\x01": "",
		"a\x00b":   "",
		"v1\n":     "",
	} {
		value := activity.Value{Name: "deploy", Text: term.InputText([]byte(raw)), RawText: raw}
		view := ui.View{Values: []activity.Value{value}}
		view.Commands = buildCommands(view.Values, addHome)
		warning := doctor.Finding{Fix: problem.Do("roll back with {}", problem.Here(formatRollback(value)))}
		next, rollback := formatNextStep(warning, view, addHome)
		if got := view.Commands.Rollbacks["deploy"]; got != want || rollback != want {
			t.Errorf("%q: got %q for the value and %q for the warning, want %q", raw, got, rollback, want)
		}
		if hasPlaceholder := strings.Contains(next, "deploy OLD-VALUE"); hasPlaceholder != (want == "") {
			t.Errorf("%q: got the step %q, want a placeholder: %t", raw, next, want == "")
		}
	}
}

func TestPageOffersNoRollbackThatAnAttackerMayHaveChosen(t *testing.T) {
	values := []activity.Value{
		{Name: "deploy", Text: "v1", RawText: "v1", IsRevoked: true}, {Name: "a;b", Text: "v1", RawText: "v1"},
	}
	if got := buildCommands(values, addHome).Rollbacks; len(got) > 0 {
		t.Errorf("got %q, want no command", got)
	}
}
