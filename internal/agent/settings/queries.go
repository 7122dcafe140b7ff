package settings

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/parse/scalar"
)

// A host sends only the first answer to a query. So a job that answers hides the failure of another job for that query.
// This file finds such jobs. It omits `event-handler`, which keeps the rules of Serf.

// queryJob is an action or a handler that names a query.
type queryJob struct {
	name    string // as in `secgossip handlers`; empty for an entry without a name
	command string // identifies an entry without a name
	place   location

	isAction, takesArgument bool
}

// formatName returns the name of the job for an error. It omits the command, which may contain a secret.
func (j queryJob) formatName() string {
	if j.name == "" {
		return fmt.Sprintf("the handler at line %d of %q", j.place.line, j.place.file)
	}
	return fmt.Sprintf("%q", j.name)
}

// conflictsWith reports whether one query can start both jobs. An action with an argument selects its payloads, and an
// action without an argument refuses all payloads. Parse reports two jobs with the same name.
func (j queryJob) conflictsWith(other queryJob) bool {
	isSplitByPayload := j.isAction && other.isAction && (j.takesArgument || other.takesArgument)
	return !isSplitByPayload && (j.name == "" || j.name != other.name)
}

// listQueryJobs returns the jobs for each query that a filter names without a wildcard.
func (s Settings) listQueryJobs() map[string][]queryJob {
	jobs := make(map[string][]queryJob)
	add := func(job queryJob, filters []handler.Filter) {
		for i, f := range filters {
			isExact := f.Name != "" && !strings.ContainsAny(f.Name, "*?")
			if f.Kind == handler.KindQuery && isExact && !slices.Contains(filters[:i], f) {
				jobs[f.Name] = append(jobs[f.Name], job)
			}
		}
	}
	for _, spec := range s.Handlers[len(s.Handlers)-s.folderHandlers:] {
		add(queryJob{name: spec.Name}, spec.Filters)
	}
	for _, item := range s.values.itemsOf("actions") {
		job := queryJob{name: actionPrefix + item.key, place: item.place, isAction: true}
		job.takesArgument = item.items.hasKey("argument")
		add(job, item.items.listFilters())
	}
	for _, entry := range s.values.itemsOf("handlers") {
		job := queryJob{name: entry.items.Text("name"), place: entry.place}
		if job.name == "" {
			job.command = entry.items.Text("run")
		}
		add(job, entry.items.listFilters())
	}
	return jobs
}

// listFilters returns the valid filters in the key `on`.
func (v Values) listFilters() (filters []handler.Filter) {
	listField(&filters, scalar.SplitWords, parseFilter).parse(v.itemsOf("on"), ignoreProblem)
	return filters
}

// listNewSharedQueries returns an error for each query with two conflicting jobs, unless former has both jobs.
// restorePaths is as for ListNewStagedSlips.
func (s Settings) listNewSharedQueries(former Settings, restorePaths func(string) string) (slips []error) {
	jobsByQuery, formerJobs := s.listQueryJobs(), former.listQueryJobs()
	for _, query := range slices.Sorted(maps.Keys(jobsByQuery)) {
		isKnown := func(job queryJob) bool {
			job.command = restorePaths(job.command)
			return slices.ContainsFunc(formerJobs[query], func(before queryJob) bool {
				before.place = job.place
				return before == job
			})
		}
		if first, second, ok := findNewConflict(jobsByQuery[query], isKnown); ok {
			slips = append(slips, cmp.Or(second.place, first.place).newError(fmt.Sprintf(
				"%s and %s both answer the query %q, so an answer of one would hide a failure of the other; "+
					"give one of them another query name, or combine them into one job",
				first.formatName(), second.formatName(), query)))
		}
	}
	return slips
}

// findNewConflict returns two conflicting jobs, of which at least one is not known.
func findNewConflict(jobs []queryJob, isKnown func(queryJob) bool) (first, second queryJob, ok bool) {
	for i, job := range jobs {
		if isKnown(job) {
			continue
		}
		for j, other := range jobs {
			if i != j && job.conflictsWith(other) {
				return jobs[min(i, j)], jobs[max(i, j)], true
			}
		}
	}
	return queryJob{}, queryJob{}, false
}

// CheckQueries returns an error for each query that two jobs of one host name. files holds the content of the host's
// settings files by path. Like CheckJobs, it is for the laptop, and ignores all other mistakes.
func CheckQueries(files map[string][]byte, programs []FolderEntry) error {
	var values Values
	for _, path := range slices.Sorted(maps.Keys(files)) {
		values = values.Merge(decodeLaptopFile(path, files[path]))
	}
	s, _ := values.Parse()
	s, _ = s.WithFolderHandlers(programs)
	return errors.Join(s.listNewSharedQueries(Settings{}, keepPaths)...)
}
