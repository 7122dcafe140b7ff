package console

import (
	"slices"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/activity"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/doctor"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/ui"
	"github.com/secgossip/secgossip/internal/problem"
)

// This file builds the commands of the browser page. Threat C13: the page formats no other text as a command.

// HintFormat returns a fix as text, with the user's flags in its commands.
type HintFormat func(problem.Fix) string

func buildCommands(values []activity.Value, format HintFormat) ui.Commands {
	commands := ui.Commands{
		Set: format(problem.Here("secgossip set NAME VALUE")), Event: format(problem.Here("secgossip event NAME")),
		Rollbacks: make(map[string]string),
	}
	for _, v := range values {
		// An attacker may have chosen the text of an evicted client.
		if isShownExactly(v) && v.Text != "" && !v.IsRevoked {
			commands.Rollbacks[v.Name] = format(problem.Here(formatRollback(v)))
		}
	}
	return commands
}

// isShownExactly reports whether the page shows the name and the text of a value unchanged.
func isShownExactly(v activity.Value) bool {
	return v.Text == v.RawText && term.QuoteName(v.Name) == v.Name
}

func formatRollback(v activity.Value) string {
	return term.CommandWithText(v.RawText, "set", "--wait", v.Name)
}

// formatNextStep returns the next step of a finding, and the rollback of the view that this step contains, or "".
// A value that the page cannot show exactly keeps its placeholder.
func formatNextStep(f doctor.Finding, view ui.View, format HintFormat) (next, rollback string) {
	parts := slices.Clone(f.Fix)
	for _, v := range view.Values {
		i := slices.Index(parts, problem.Part{Text: formatRollback(v), IsCommand: true})
		switch {
		case i < 0:
		case isShownExactly(v):
			rollback = view.Commands.Rollbacks[v.Name]
		default:
			parts[i].Text = problem.RollbackCommand(v.Name)
		}
	}
	f.NextStep = format(parts)
	return term.SafeLines(f.FormatStep()), rollback
}
