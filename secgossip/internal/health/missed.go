package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
)

// lostWarningTime is how long lost events cause a warning. They then become advice, because a dismissal needs the name
// of an event, and only their number is known.
const lostWarningTime = 2 * time.Hour

// missedEventProblems returns problems for the events that this host missed while it was down or partitioned.
func (m *Monitor) missedEventProblems() (all []problem.Problem) {
	texts := make(map[*problem.Declaration][]string)
	counts := make(map[*problem.Declaration]uint64)
	isRecent := make(map[*problem.Declaration]bool)
	for _, missed := range mergePayloads(m.config.Owner.MissedEvents()) {
		kind := classifyMissed(missed)
		texts[kind] = append(texts[kind], describeMissed(missed))
		counts[kind] += missed.Count
		isRecent[kind] = isRecent[kind] || m.config.Now().Sub(missed.NotedAt) < lostWarningTime
	}
	for _, kind := range []*problem.Declaration{problem.EventsExpired, problem.EventsLost} {
		if len(texts[kind]) == 0 {
			continue
		}
		found := kind.New(missedEventsText(counts[kind]), joinLatestFirst(texts[kind]))
		if kind == problem.EventsLost && !isRecent[kind] {
			found.Severity = problem.Advice
		}
		all = append(all, found)
	}
	return all
}

// mergePayloads merges the entries of each name. The merged entry takes the position of the latest entry.
func mergePayloads(entries []persist.MissedEvent) (merged []persist.MissedEvent) {
	for _, missed := range entries {
		if i := slices.IndexFunc(merged, missed.HasSameSubject); i >= 0 {
			missed.Merge(merged[i])
			merged = slices.Delete(merged, i, i+1)
		}
		merged = append(merged, missed)
	}
	return merged
}

func classifyMissed(missed persist.MissedEvent) *problem.Declaration {
	if missed.Name == "" {
		return problem.EventsLost
	}
	return problem.EventsExpired
}

func describeMissed(missed persist.MissedEvent) string {
	issuedAt := scalar.FormatDate(missed.IssuedAt)
	switch {
	case missed.Name == "":
		return fmt.Sprintf("%d from %s", missed.Count, missed.Origin)
	case missed.Count == 1:
		return fmt.Sprintf("%s by %s at %s", missed.Name, missed.Principal, issuedAt)
	}
	return fmt.Sprintf("%d of %s, the last by %s at %s", missed.Count, missed.Name, missed.Principal, issuedAt)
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
