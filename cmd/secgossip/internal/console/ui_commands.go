package console

import (
	"slices"
	"strings"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/activity"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/doctor"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/ui"
	"github.com/secgossip/secgossip/internal/problem"
)

// This file builds the commands of the browser page. Threat C13: the page formats no other text as a command.

// HintFormat returns a fix as text, with the user's flags in its commands.
type HintFormat func(problem.Fix) string

// WithoutClient returns a format for a host that has no client. It marks each command that requires a client.
func (format HintFormat) WithoutClient() HintFormat {
	return func(fix problem.Fix) string {
		var marked problem.Fix
		for _, part := range fix {
			if part.IsCommand && needsClient(strings.Fields(part.Text)) {
				marked = append(marked, problem.Do("{} (on a machine with a client, because this host has none)",
					problem.OnOther(part.Text))...)
			} else {
				marked = append(marked, part)
			}
		}
		return format(marked)
	}
}

// needsClient reports whether a command line calls an agent, and cannot use the host's socket.
func needsClient(words []string) bool {
	if len(words) == 0 || words[0] != "secgossip" {
		return false
	}
	command := session.FindCommand(words[1:])
	return command.CanFailOver && !command.CanUseSocket
}

func buildCommands(format HintFormat) ui.Commands {
	return ui.Commands{
		Set: format(problem.Here("secgossip set NAME VALUE")), Event: format(problem.Here("secgossip event NAME")),
	}
}

// buildRelease adds the advice of `set --rolling` to a value whose latest run has failed on a host.
func buildRelease(v activity.Value, changes []activity.Change, format HintFormat) ui.Release {
	release := ui.Release{Value: v}
	i := slices.IndexFunc(changes, func(c activity.Change) bool {
		return c.Name == v.Name && slices.ContainsFunc(c.Runs, func(run activity.Run) bool {
			return run.IsLatest && (run.State == activity.Failed || run.State == activity.Restarted)
		})
	})
	if i < 0 {
		return release
	}
	var eventHosts []string
	for _, run := range changes[i].Runs {
		followsValue := slices.ContainsFunc(v.Hosts, func(h activity.HostValue) bool { return h.Node == run.Node })
		if !run.HasNoJob && run.State != activity.Gone && !followsValue {
			eventHosts = append(eventHosts, run.Node)
		}
	}
	advice := cluster.SuggestTrustedValue(v.Name)
	hasOddHost := slices.ContainsFunc(eventHosts, func(node string) bool { return term.QuoteName(node) != node })
	if canOfferRollback(v) && changes[i].Text != v.Text && !hasOddHost {
		advice = problem.Join("; ", cluster.SuggestRollback(v.Name, v.RawText, eventHosts)...)
	}
	release.FailedChange, release.Advice = changes[i].ID, format(advice)
	return release
}

// canOfferRollback reports whether the stored text is fit for a rollback, and the page shows it and its name unchanged.
func canOfferRollback(v activity.Value) bool {
	return v.IsFitForRollback && v.Text == v.RawText && term.QuoteName(v.Name) == v.Name
}

// formatNextStep returns the next step of a finding, and the console's own rollback in this step, or "". A host knows
// only its own runs, so its rollback keeps the placeholder unless the console can offer that rollback too.
func formatNextStep(f doctor.Finding, values []activity.Value, format HintFormat) (next, rollback string) {
	parts := slices.Clone(f.Fix)
	for _, v := range values {
		command := cluster.FormatRollback(v.Name, v.RawText)
		i := slices.Index(parts, problem.Part{Text: command, IsCommand: true})
		switch {
		case i < 0:
		case canOfferRollback(v):
			rollback = format(problem.Here(command))
		default:
			parts[i].Text = problem.RollbackCommand(v.Name)
		}
	}
	f.NextStep = format(parts)
	return term.SafeLines(f.FormatStep()), rollback
}
