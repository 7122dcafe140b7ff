package crashes

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// The steps in this file run `handlers stop`.

// jobRun is a row of `handlers runs NAME` and of `handlers stop`.
type jobRun struct{ Node, ID, Result string }

// stopAllRuns stops a running and a queued job on one host, and then causes a fault. Neither job may run afterwards.
func (tr *trial) stopAllRuns(n *lab.Node) {
	running, queued, release := tr.fillQueue(n)
	tr.stopJob(n, running.job, map[*request]string{running: "stopped", queued: "not run"})
	tr.checkNoFailureIsReported(n, running)
	pick(tr, tr.killAgent, tr.stop, tr.reload)(n)
	release()
}

// stopQueuedRun stops only a queued job. The running job must finish, and the stop must outlast a kill.
func (tr *trial) stopQueuedRun(n *lab.Node) {
	running, queued, release := tr.fillQueue(n)
	tr.stopJob(n, queued.job, map[*request]string{queued: "not run"}, "--event", queued.id)
	release()
	tr.awaitEntry(n.Name, endMark, running)
	tr.killAgent(n)
}

// fillQueue sends two events for a job. The first runs on a host until release is called, and the second is queued.
func (tr *trial) fillQueue(n *lab.Node) (running, queued *request, release func()) {
	j := pick(tr, handlerJob, folderJob, choiceJob, addressJob, versionJob)
	running = tr.newRequest(j)
	release = tr.occupy(n, running)
	queued = tr.newRequest(j)
	tr.send(n, queued)
	tr.must(lab.Await(tr.Context(), func(context.Context) error {
		var answer struct{ Runs []jobRun }
		_, stderr := tr.call(&answer, tr.keeper().Name, n, "handlers", "runs", string(j), "--node", n.Name)
		if !slices.Contains(answer.Runs, jobRun{n.Name, queued.id, "queued"}) {
			return fmt.Errorf("%s lists the runs %v, want %v as queued: %s", n.Name, answer.Runs, queued, stderr)
		}
		return nil
	}))
	return running, queued, release
}

// stopJob runs `handlers stop` for one host, and checks the results of the wanted requests. Without a flag, the command
// may also stop an earlier event that has reached the host late.
func (tr *trial) stopJob(n *lab.Node, j job, want map[*request]string, flags ...string) {
	var answer struct{ Runs []jobRun }
	command := append([]string{"handlers", "stop", string(j), "--node", n.Name}, flags...)
	exitCode, stderr := tr.call(&answer, tr.keeper().Name, n, command...)
	tr.logStep("%s: %v", strings.Join(command, " "), answer.Runs)
	if exitCode != 0 || (len(flags) > 0 && len(answer.Runs) != len(want)) {
		tr.Fatalf("got %v and exit code %d, want %v and 0: %s", answer.Runs, exitCode, want, stderr)
	}
	for _, r := range tr.requests {
		record := r.hosts[n.Name]
		record.precedesStop = record.precedesStop || (r.job == j && len(flags) == 0)
		if i := slices.IndexFunc(answer.Runs, func(run jobRun) bool { return run.ID == r.id }); i >= 0 {
			record.stopResult = answer.Runs[i].Result
			record.isRuledOut = record.isRuledOut || record.stopResult == "not run"
		}
		if result, isWanted := want[r]; isWanted && record.stopResult != result {
			tr.Errorf("%v has the result %q on %s, want %q", r, record.stopResult, n.Name, result)
		}
	}
}

// judgeStoppedOutcome returns an error unless the final outcome and the ledger agree with `handlers stop`.
func (tr *trial) judgeStoppedOutcome(n *lab.Node, r *request) error {
	record := r.hosts[n.Name]
	isStored := record.outcome.Dropped == 1 && record.outcome.Runs == 0
	if record.stopResult == "stopped" {
		isStored = record.outcome.Failures == 1 && record.outcome.Verdict == "stopped"
	}
	if !isStored || tr.hasEntry(n.Name, endMark, r) {
		return lab.MarkFinal(fmt.Errorf("want the result %q of the stop, and no end in the ledger", record.stopResult))
	}
	return nil
}

// checkNoFailureIsReported checks that `status` does not warn of a stopped run.
func (tr *trial) checkNoFailureIsReported(n *lab.Node, r *request) {
	for _, p := range tr.listWarnings(n) {
		if p.Code == "handler-failed" && strings.Contains(p.What, "user:"+string(r.job)) {
			tr.Errorf("status shows %+v after the stop of %v, want no warning", p, r)
		}
	}
}
