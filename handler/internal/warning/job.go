// Package warning words the problems of a host's jobs. It is a function of the table of runs and the current settings.
//
// All hosts receive these problems, and each client may read them. So they contain no output, no command line and no
// payload, apart from the choices that the settings list.
package warning

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// maxListedNames limits the jobs or events in one problem, because all problems share a packet.
const maxListedNames = 3

// Job describes a job of the current settings.
type Job struct {
	Label      string // the name, or else the filters and the program without a command line
	IsAction   bool
	User       string   // of an action
	Choices    []string // the arguments that the settings list
	IsDegraded bool

	// Values has an entry for each current value that the job follows. It is true if a rollback may set the value
	// again.
	Values map[string]bool
}

// subject returns the words with which a problem names the job.
func (j Job) subject() string {
	if j.IsAction {
		return fmt.Sprintf("action %s (as %s, no sandbox)", path.Base(j.Label), j.User)
	}
	return "handler " + j.Label
}

// argument returns the name by which a command selects the job.
func (j Job) argument() string { return outcome.TrimJobPrefix(j.Label) }

// NameJob adds the name of the job to a problem whose error has only the cause.
func (j Job) NameJob(found *problem.Problem) problem.Problem {
	if j.IsAction && found.Code == problem.ActionSlow.Code {
		return problem.ActionSlow.New(j.subject(), found.Err)
	}
	named := problem.DeclarationOf(found.Code).New(j.subject(), found.Err, j.argument())
	if found.Code != problem.HandlerTimeout.Code {
		problem.SetFix(&named, problem.FixOf(found))
	}
	return named
}

// backlogAge is how long an event must wait before `status` shows its queue.
const backlogAge = time.Minute

// Queue describes the events that wait for a job.
type Queue struct {
	Job    Job
	Length int
	Since  time.Time // when the oldest event was queued; zero if none waits
}

// OfQueues returns advice if an event has waited for long. It lists the oldest queues first.
func OfQueues(queues []Queue, now time.Time) []problem.Problem {
	queues = slices.DeleteFunc(queues, func(q Queue) bool { return q.Since.IsZero() || now.Sub(q.Since) < backlogAge })
	if len(queues) == 0 {
		return nil
	}
	slices.SortStableFunc(queues, func(a, b Queue) int { return a.Since.Compare(b.Since) })
	var texts []string
	for _, q := range queues {
		age := now.Sub(q.Since).Truncate(time.Minute)
		texts = append(texts, fmt.Sprintf("%s for %s, the oldest for %s",
			formatEventCount(cmp.Or(q.Length, 1)), q.Job.Label, scalar.FormatDuration(age)))
	}
	list := scalar.JoinAtMost(texts, "; ", maxListedNames)
	return []problem.Problem{problem.Backlog.New(list, queues[0].Job.argument())}
}

func formatEventCount(count int) string {
	if count == 1 {
		return "1 event"
	}
	return fmt.Sprintf("%d events", count)
}

func formatTime(unixMilli int64) string { return time.UnixMilli(unixMilli).UTC().Format(time.RFC3339) }
