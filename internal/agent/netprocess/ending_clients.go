package netprocess

import (
	"time"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/problem"
)

// endingClientProblems returns a problem for each client of this keeper that expires soon.
func endingClientProblems(report *link.Report) (all []problem.Problem) {
	for _, client := range report.EndingClients {
		kind := problem.UnusedClientEnds
		if client.IsStored {
			kind = problem.StoredClientEnds
		}
		found := kind.New(client.Name, time.Unix(client.End, 0).UTC().Format("2006-01-02 15:04 UTC"))
		if !client.IsUrgent {
			found.Severity = problem.Advice
		}
		all = append(all, found)
	}
	return all
}
