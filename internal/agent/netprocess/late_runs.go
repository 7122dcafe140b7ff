package netprocess

import (
	"fmt"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/secgossip"
)

// lateRunProblems returns a warning for each event that ran after a later event of its name.
func lateRunProblems(report *link.Report) (all []secgossip.Problem) {
	for _, run := range report.LateRuns {
		all = append(all, secgossip.Problem{
			What:  fmt.Sprintf("event %s (%s) came out of order, and ran after a later one", run.Name, run.EventID),
			Cause: "the network delayed the event, so this host may have an older state than the other hosts",
			Next: "if the order matters, fire the latest event of that name again. " +
				"This warning ends with the next run for that name, or after a day",
			Severity: secgossip.SeverityWarning, Kind: secgossip.KindHandlers,
		})
	}
	return all
}
