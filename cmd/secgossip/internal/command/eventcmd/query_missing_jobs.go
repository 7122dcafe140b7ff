package eventcmd

import (
	"fmt"
	"maps"
	"slices"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/verdict"
	"github.com/secgossip/secgossip/rpcauth"
)

// missingJobs holds the hosts that have no job for a query. A host's value describes its unusable file for that job, or
// is empty.
type missingJobs map[string]string

// listHosts returns the sorted hosts. The result is not nil.
func (m missingJobs) listHosts() []string {
	return append([]string{}, slices.Sorted(maps.Keys(m))...)
}

// printHosts names the hosts on standard error, so that no script takes them for answers. Among more selected hosts
// than a terminal should list, they share one line.
func (m missingJobs) printHosts(e *cli.Env, selectedHosts int) {
	hosts := m.listHosts()
	if selectedHosts > term.MaxListedHosts && len(hosts) > 0 {
		hosts = []string{term.JoinHosts(hosts)}
	}
	for _, host := range hosts {
		fmt.Fprintf(e.Stderr, "%s: %s\n", term.SafeText(host), verdict.WordNoHandler)
	}
}

// checkHosts returns an error if a host has an unusable file for the job, if req names a host without the job, or if no
// other host was selected.
func (m missingJobs) checkHosts(req *rpcauth.QueryRequest, hasOtherHosts bool) error {
	hosts := m.listHosts()
	withFile := slices.DeleteFunc(slices.Clone(hosts), func(host string) bool { return m[host] == "" })
	switch {
	case len(withFile) > 0:
		first := term.SafeText(withFile[0])
		return problem.New(
			fmt.Errorf("the job for the query %s is unusable on %s", req.Name, term.JoinHosts(withFile)),
			"on {}, {}. For the fix, run {}", first, term.SafeText(m[withFile[0]]), problem.Here("secgossip status"))
	case len(hosts) > 0 && !hasOtherHosts:
		return problem.New(fmt.Errorf("no selected host has a job for the query %s", req.Name),
			"check that a job has the filter query:{}, or is named query-{} in the handlers folder. "+
				"Otherwise, {}", req.Name, req.Name, problem.FindOrInstallJob())
	case len(hosts) > 0 && len(req.Nodes) > 0:
		return problem.New(fmt.Errorf("the job for the query %s is missing on %s", req.Name, term.JoinHosts(hosts)),
			"{}", problem.FindOrInstallJob())
	}
	return nil
}
