package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/internal/retry"
	"github.com/secgossip/secgossip/rpcauth"
)

// failingRun is a run of a handler that is still to be mended, with what it wrote. All texts are fit for a terminal.
type failingRun struct {
	Nodes  []string  `json:"nodes"` // the hosts on which it failed in this way
	Event  string    `json:"event"`
	Begin  time.Time `json:"begin"`
	Result string    `json:"result"`
	Output string    `json:"output"`
	Notes  []string  `json:"notes"`
}

const (
	// maxFailingHosts is how many hosts are asked for the output of failed handlers: more fail for the same reason.
	maxFailingHosts = 8
	// maxFailedRunsPerHost is how many failed runs are shown of each of them.
	maxFailedRunsPerHost = 4
	// runsMinorVersion is the minor version of the gossip protocol from which on nodes pass on rpcauth.RunsQuery.
	runsMinorVersion = 8
)

// pollFailedRuns keeps what failed handlers have written, for as long as their problems are listed.
func (w *watcher) pollFailedRuns(ctx context.Context) {
	if w.session.operator != nil && !w.session.isGranted(rpcauth.Monitor) {
		return // each try would be refused, and the refusal recorded
	}
	latest := ""
	for ; ctx.Err() == nil; retry.Sleep(ctx, watchSoon) {
		now := w.latestView()
		hosts, problems := failingHosts(now.Health)
		if problems == latest {
			continue
		}
		runs, err := w.session.failingRuns(ctx, now, hosts)
		if err != nil {
			retry.Sleep(ctx, watchEvery)
			continue // the view says it if the agent does not answer
		}
		latest = problems
		w.updateView(func(now *clusterView) { now.failedRuns = runs })
	}
}

// failingHosts returns the hosts whose handlers have a problem, and a text that changes with these problems.
func failingHosts(h healthView) (hosts []string, problems string) {
	for _, warning := range slices.Concat(h.Warnings, h.Advice) {
		if warning.kind != "handlers" {
			continue
		}
		problems += warning.What + "\n"
		if len(warning.Nodes) == 0 {
			hosts = append(hosts, h.Node)
		}
		hosts = append(hosts, warning.Nodes...)
	}
	slices.Sort(hosts)
	hosts = slices.Compact(hosts)
	return hosts[:min(len(hosts), maxFailingHosts)], problems
}

// failingRuns asks the agent for runs on its own host, and the other hosts by a query.
func (s *session) failingRuns(ctx context.Context, now clusterView, hosts []string) ([]failingRun, error) {
	req := &secgossipv1.ListRunsRequest{Failing: true, Limit: maxFailedRunsPerHost}
	var all []failingRun
	add := func(node string, runs []*secgossipv1.Run) {
		for _, run := range runs {
			all = append(all, viewOfFailedRun(node, viewOfRun(run)))
		}
	}
	others := slices.DeleteFunc(slices.Clone(hosts), func(host string) bool { return host == now.Health.Node })
	if len(others) < len(hosts) {
		answer, err := s.ListRuns(ctx, req)
		if err != nil {
			return nil, err
		}
		add(now.Health.Node, answer.GetRuns())
	}
	if len(others) > 0 && s.operator != nil && checkVersions(runsMinorVersion, now.memberViews()) == nil {
		if _, err := s.runsOn(ctx, others, req, add); err != nil {
			return nil, err
		}
	}
	return mergeFailedRuns(all), nil
}

// mergeFailedRuns returns runs with the newest first, and those as one that differ by nothing but their hosts.
func mergeFailedRuns(runs []failingRun) (joined []failingRun) {
	slices.SortFunc(runs, func(a, b failingRun) int {
		return cmp.Or(b.Begin.Compare(a.Begin), cmp.Compare(a.Nodes[0], b.Nodes[0]))
	})
	for _, run := range runs {
		i := slices.IndexFunc(joined, func(other failingRun) bool {
			return run.Event == other.Event && run.Result == other.Result && run.Output == other.Output && slices.Equal(run.Notes, other.Notes)
		})
		if i < 0 {
			joined = append(joined, run)
		} else if !slices.Contains(joined[i].Nodes, run.Nodes[0]) {
			joined[i].Nodes = append(joined[i].Nodes, run.Nodes[0])
		}
	}
	return joined
}

// runsOn asks hosts for runs of their handlers, and returns the hosts that have not answered. All members must
// understand the query: see checkVersions.
func (s *session) runsOn(ctx context.Context, hosts []string, req *secgossipv1.ListRunsRequest, take func(node string, runs []*secgossipv1.Run)) (missing []string, err error) {
	question, err := proto.Marshal(req)
	if err != nil {
		return nil, err
	}
	return s.Ask(ctx, rpcauth.QueryRequest{Name: rpcauth.RunsQuery, Payload: question, Nodes: hosts, Timeout: min(s.timeout, outcomeTimeout)}, client.Asking{
		Replied: func(r client.Reply) {
			answer := new(secgossipv1.ListRunsResponse)
			if r.Kind == client.Answer && proto.Unmarshal(r.Payload, answer) == nil {
				take(r.Node, answer.GetRuns())
			}
		},
	})
}

// runsOfHost asks one host for runs of its handlers.
func (s *session) runsOfHost(ctx context.Context, host string, req *secgossipv1.ListRunsRequest) (runs []*secgossipv1.Run, err error) {
	if err := s.checkMemberVersions(ctx, runsMinorVersion); err != nil {
		return nil, err
	}
	answered := false
	_, err = s.runsOn(ctx, []string{host}, req, func(_ string, theirs []*secgossipv1.Run) { runs, answered = theirs, true })
	if err == nil && !answered {
		err = silentNodesError([]string{host}, "`secgossip members` shows whether it is alive")
	}
	return runs, err
}

func viewOfFailedRun(node string, run runView) failingRun {
	view := failingRun{
		Nodes: []string{safeText(node)}, Event: safeText(run.eventText()), Begin: run.Begin, Result: safeText(run.resultText()), Notes: []string{},
	}
	if run.Started && run.ExitCode == 0 && run.Error == "" {
		view.Result += ", but something was refused"
	}
	var parts []string
	for _, output := range []string{string(run.Stdout), string(run.Stderr)} {
		if output = strings.Trim(output, "\r\n"); output != "" {
			parts = append(parts, outputText(output))
		}
	}
	view.Output = strings.Join(parts, "\n")
	if omitted := run.StdoutOmitted + run.StderrOmitted; omitted > 0 {
		view.Notes = append(view.Notes, fmt.Sprintf("%d bytes in the middle of the output are not shown", omitted))
	}
	for _, note := range run.Notes {
		view.Notes = append(view.Notes, safeText(note))
	}
	return view
}
