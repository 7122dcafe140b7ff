package eventcmd

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/runs/question"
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
		} else if len(all.Runs) == 0 && all.HasJob && len(all.MissingNodes) == 0 {
			fmt.Fprintf(w, "Found no failed or missed event to dismiss for %s.\n", describeSelection(q.JobSelector))
		}
	})
	if err != nil {
		return err
	}
	if err := refusedRunsError(all, "some warnings were not dismissed"); err != nil {
		return err
	}
	return incompleteJobRunsError(q.Name, all, nil)
}
