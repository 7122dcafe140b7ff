package health

import (
	"fmt"
	"slices"

	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/problem"
)

// missedEventProblems returns problems for the events that this host missed while it was down or partitioned.
func (m *Monitor) missedEventProblems() (all []problem.Problem) {
	var expired, lost []string
	var expiredCount, lostCount uint64
	for _, missed := range m.config.Owner.MissedEvents() {
		switch {
		case missed.Name == "":
			lost, lostCount = append(lost, fmt.Sprintf("%d from %s", missed.Count, missed.Origin)),
				lostCount+missed.Count
		case missed.Count == 1:
			expired, expiredCount = append(expired, fmt.Sprintf("%s by %s at %s",
				missed.Name, missed.Principal, scalar.FormatDate(missed.IssuedAt))), expiredCount+1
		default:
			expired = append(expired, fmt.Sprintf("%d of %s, the last by %s at %s",
				missed.Count, missed.Name, missed.Principal, scalar.FormatDate(missed.IssuedAt)))
			expiredCount += missed.Count
		}
	}
	if len(expired) > 0 {
		all = append(all, problem.EventsExpired.New(missedEventsText(expiredCount), joinLatestFirst(expired)))
	}
	if len(lost) > 0 {
		all = append(all, problem.EventsLost.New(missedEventsText(lostCount), joinLatestFirst(lost)))
	}
	return all
}

func missedEventsText(count uint64) string {
	if count == 1 {
		return "1 event"
	}
	return fmt.Sprintf("%d events", count)
}

// joinLatestFirst reverses a list, joins its first five entries, and appends the number of omitted entries.
func joinLatestFirst(all []string) string {
	slices.Reverse(all)
	return scalar.JoinAtMost(all, "; ", 5)
}
