package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/ui"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/internal/runs/verdict"
)

// jobOnHost identifies a job on one host.
type jobOnHost struct{ job, node string }

// ReadJobs implements ui.Page.Jobs. It collects the verdicts of `handlers runs NAME` and `get NAME`.
func ReadJobs(ctx context.Context, s *session.Session, w *cluster.Watcher) (ui.JobList, error) {
	all, note, err := askForRuns(ctx, s, question.Jobs{Name: outcome.AllJobs, IsLatest: true})
	if err != nil {
		return ui.JobList{}, err
	}
	verdicts, latestIDs := make(map[string][]ui.HostState), make(map[jobOnHost]string)
	for _, run := range all.Runs {
		j, shown := jobOnHost{run.Job, run.Node}, pageJobRunOf(run)
		host := ui.HostState{Node: shown.Node, State: run.Result, Detail: shown.Text, Run: shown}
		switch isEarlier := latestIDs[j] != ""; {
		case run.IsUndone && run.IsDismissed && isEarlier:
			continue
		case run.IsUndone && run.IsDismissed:
			host.State = cluster.WordDismissed
		case run.IsUndone && isEarlier:
			host.State = cluster.WordUndone
		}
		verdicts[run.Job], latestIDs[j] = append(verdicts[run.Job], host), cmp.Or(latestIDs[j], run.ID)
	}
	followers := make(map[string][]jobOnHost) // by the name of the value
	for node, jobs := range all.Jobs {
		for _, job := range jobs {
			verdicts[job.GetJob()] = append(verdicts[job.GetJob()], ui.HostState{}) // a job without runs has a row too
			for _, name := range job.GetValues() {
				followers[name] = append(followers[name], jobOnHost{job.GetJob(), node})
			}
		}
	}
	// A successful run shows that a host has the stored value only if the run was for that value.
	values, isListed := w.AskValues(ctx, func(stored *secgossipv1.Value) bool {
		hasOtherRun := func(j jobOnHost) bool { return latestIDs[j] != stored.GetId() }
		return slices.ContainsFunc(followers[stored.GetName()], hasOtherRun)
	})
	if !isListed {
		return ui.JobList{}, errors.New("the agent has not listed the values")
	}
	for _, value := range values {
		for _, j := range followers[value.Name] {
			if latestIDs[j] != value.ID {
				verdicts[j.job] = append(verdicts[j.job], findValueVerdict(value, j.node))
			}
		}
	}
	list := ui.JobList{Note: note}
	for name, hosts := range verdicts {
		for _, node := range all.MissingNodes {
			hosts = append(hosts, ui.HostState{Node: term.SafeText(node), State: verdict.WordNoAnswer})
		}
		list.Jobs = append(list.Jobs, pageJobOf(name, hosts))
	}
	slices.SortFunc(list.Jobs, func(a, b ui.Job) int {
		return cmp.Or(cluster.CompareWords(a.State, b.State), cmp.Compare(a.Name, b.Name))
	})
	return list, nil
}

func findValueVerdict(v cluster.WatchedValue, node string) ui.HostState {
	host := ui.HostState{Node: term.SafeText(node), State: verdict.WordUnknown, Value: term.SafeText(v.Name)}
	if i := slices.IndexFunc(v.Hosts, func(h cluster.ValueHost) bool { return h.Node == node }); i >= 0 {
		host.State = term.SafeText(v.Hosts[i].Verdict)
		host.Detail = fmt.Sprintf("%s is set to %s, and this host runs %s",
			host.Value, term.ShortenText(v.Value), v.Hosts[i].RunsText())
	}
	return host
}

// pageJobOf keeps the most urgent verdict of each host. The first verdict must be that of the latest run, if any.
func pageJobOf(name string, verdicts []ui.HostState) ui.Job {
	job, words := ui.Job{Name: term.SafeText(name), Time: verdicts[0].Run.Time}, make(map[string]string)
	sortHosts(verdicts)
	for _, host := range verdicts {
		if host.State != "" && words[host.Node] == "" {
			words[host.Node], job.Hosts = host.State, append(job.Hosts, host)
		}
	}
	job.State, job.Result = cluster.SummarizeHosts(words)
	return job
}
