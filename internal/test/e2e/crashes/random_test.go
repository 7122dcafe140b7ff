package crashes

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

var (
	seed       = flag.Uint64("seed", 21, "seed of the random steps")
	searchTime = flag.Duration("search", 0, "how long to try new seeds, instead of -seed")
)

// TestCommandsReportWhatHappened runs each kind of job on three real agents, under random faults. It compares the
// reports of the commands with the ledgers that the jobs write:
//
//   - A job that is `done` ran to its end, a job that is `not run` never started, and no event starts twice.
//   - An accepted event has run, was replaced, or is reported.
//   - A stopped job neither finishes nor starts again, also after a kill.
//   - A version never goes back, and printed output is complete or marked.
//
// It covers the parts that internal/test/sim replaces: processes, signals, the sandbox and the kernel. The seed
// determines the steps, but not their timing.
func TestCommandsReportWhatHappened(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	runSeed := func(seed uint64) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { newTrial(t, seed).runSteps() })
	}
	if *searchTime == 0 {
		runSeed(*seed)
	}
	for deadline := time.Now().Add(*searchTime); time.Now().Before(deadline); {
		runSeed(uint64(rand.Uint32()))
	}
}

// trial holds the cluster and the history of one seed.
type trial struct {
	*cluster
	random *rand.Rand
	isDown map[*lab.Node]bool // the test has stopped or killed the agent

	requests      []*request // oldest first
	requestCounts map[job]int
	value         *request // latest value
}

func newTrial(t *testing.T, seed uint64) *trial {
	return &trial{
		cluster: newCluster(t, 3, writeAllJobs), random: rand.New(rand.NewPCG(seed, 0)),
		isDown: make(map[*lab.Node]bool), requestCounts: make(map[job]int),
	}
}

func (tr *trial) runSteps() {
	defer tr.logLedgers()
	for _, next := range tr.listSteps() {
		n := pick(tr, tr.nodes...)
		tr.start(n, pick(tr, tr.nodes...)) // other agents stay down
		next(n)
	}
	tr.startAll()
	for _, r := range tr.requests {
		if r.id != "" && !r.isValue {
			tr.awaitOutcome(r)
		}
	}
	tr.awaitValue()
	for _, n := range tr.nodes {
		tr.checkRunCounts(n.Name)
		tr.checkRunOrder(n.Name)
	}
}

func (tr *trial) keeper() *lab.Node { return tr.nodes[0] }

func (tr *trial) listRunning() []*lab.Node {
	return slices.DeleteFunc(slices.Clone(tr.nodes), func(n *lab.Node) bool { return tr.isDown[n] })
}

// pick returns a random option.
func pick[T any](tr *trial, options ...T) T { return options[tr.random.IntN(len(options))] }

func (tr *trial) pickDuration(limit time.Duration) time.Duration {
	return time.Duration(tr.random.Int64N(int64(limit)))
}

// logStep logs a line with the time, so that a reader can compare it with the logs of the agents.
func (tr *trial) logStep(format string, args ...any) {
	tr.Logf("%s %s", time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

// logLedgers logs all ledgers if the test has failed.
func (tr *trial) logLedgers() {
	if !tr.Failed() {
		return
	}
	for _, n := range tr.nodes {
		tr.Logf("the ledger of %s: %v", n.Name, tr.readLedger(n.Name))
	}
}
