package eventcmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/rpcauth"
)

func newDismissCmd(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "dismiss NAME",
		Short: "End the warnings about a job's failed or missed events",
		Example: `  # Accept that last night's dump has failed on db-1
  secgossip handlers dismiss dump --node db-1`,
	}
	return addJobSelection(e, cmd, "dismiss only the warnings about the event `ID`",
		"dismiss the warnings only on the host `NAME`; repeatable", dismissWarnings)
}

func dismissWarnings(ctx context.Context, e *cli.Env, s *session.Session, q question.Jobs) error {
	all, err := cluster.AskForJobRuns(ctx, s, question.Dismiss{Jobs: q})
	if err != nil {
		return s.ExplainCallError(err)
	}
	e.RecordChange("the hosts were asked to dismiss the warnings of %s", q.Name)
	err = e.PrintResult(all, func(w io.Writer) {
		refused := slices.DeleteFunc(slices.Clone(all.Runs),
			func(run cluster.JobRun) bool { return run.StopRefusal == "" })
		hosts := listHostsOfRuns(all, func(run cluster.JobRun) bool { return run.StopRefusal == "" })
		writeJobRuns(w, refused)
		if len(hosts) > 0 {
			fmt.Fprintf(w, "Dismissed the warnings about %s on %s.\n",
				describeSelection(q.JobSelector), term.JoinHosts(hosts))
		} else if len(all.Runs)+len(all.ValueWarnings) == 0 && all.HasJob && len(all.MissingNodes) == 0 {
			fmt.Fprintf(w, "Found no failed or missed event to dismiss for %s.\n", describeSelection(q.JobSelector))
		}
	})
	if err != nil {
		return err
	}
	if err := refusedRunsError(all, "some warnings were not dismissed"); err != nil {
		return err
	}
	if err := incompleteJobRunsError(q.Name, all, nil); err != nil {
		return err
	}
	return remainingValueError(all.ValueWarnings)
}

// remainingValueError returns an error if a value still causes a warning. hostsByValue has the hosts that warn.
func remainingValueError(hostsByValue map[string][]string) error {
	for _, name := range slices.Sorted(maps.Keys(hostsByValue)) {
		if rpcauth.CheckEventName(name) != nil { // a host must not put other words into the hint
			continue
		}
		err := fmt.Errorf("the warning about the value %s stays on %s, because the value is not applied there",
			name, term.JoinHosts(hostsByValue[name]))
		return problem.New(err, "to apply a working value, run {}. If the hosts no longer need the value, run {}",
			problem.Here("secgossip set {1} VALUE", name), problem.Here("secgossip unset {1}", name))
	}
	return nil
}
