package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/internal/runs/verdict"
)

const (
	// outputPollInterval is the pause between two requests for the output of active runs.
	outputPollInterval = 300 * time.Millisecond
	// outputTimeout is how long hosts have to send their output. A healthy host needs milliseconds.
	outputTimeout = 2 * time.Second
	// maxNoteHosts limits the successful hosts that a command asks for notes. `status` shows the notes of all hosts.
	maxNoteHosts = 32
)

// addOutputFlag adds the flag --output.
func (e *env) addOutputFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&e.showsOutput, "output", false, "print the output of the handlers during the wait")
}

// checkOutputFlag returns a usage error if --output is set for a command that does not wait for handlers.
func (e *env) checkOutputFlag(waits bool, waitFlag string) error {
	if e.showsOutput && !waits {
		return fmt.Errorf("%w: --output needs %s", errUsage, waitFlag)
	}
	return nil
}

// runPrinter prints the output and the notes of the runs that a command waits for. It uses its own queries and ignores
// their errors, so that output never changes a result or an exit code.
type runPrinter struct {
	session *session
	name    string            // name of the value or the event
	isLive  bool              // print the output of all runs, also while they are active
	print   func(line string) // writes to standard error

	mu           sync.Mutex
	followedRuns []hostRun
	printedRuns  map[runKey]*printedRun
	hiddenHosts  map[string]bool // hosts whose hidden output was reported
}

// hostRun is the work of one host for a value or an event.
type hostRun struct {
	node, id string
	state    string // State field of a client.HostResult or a client.HostProgress

	hasNoNotes bool // the host has reported that its successful runs have no notes
}

func (e *env) newRunPrinter(s *session, name string) *runPrinter {
	var stderrMu sync.Mutex // follow prints from its own goroutine
	printLine := func(line string) {
		stderrMu.Lock()
		defer stderrMu.Unlock()
		fmt.Fprintln(e.stderr, line)
	}
	return &runPrinter{
		session: s, name: name, isLive: e.showsOutput, print: printLine,
		printedRuns: make(map[runKey]*printedRun), hiddenHosts: make(map[string]bool),
	}
}

// follow polls and prints the output of the runs passed to noteRun, until stop is called. If valueID is not
// empty, it also follows that value on all hosts. It does nothing unless isLive is set.
func (p *runPrinter) follow(ctx context.Context, valueID string) (stop func()) {
	if !p.isLive || p.session.operator == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		if valueID != "" {
			p.session.askAboutName(ctx, p.name, func(node string, _ *secgossipv1.ValueProgress) bool {
				p.noteRun(hostRun{node: node, id: valueID, state: client.StateRunning})
				return true
			})
		}
		for ; ctx.Err() == nil; retry.Sleep(ctx, outputPollInterval) {
			p.mu.Lock()
			followed := slices.Clone(p.followedRuns)
			p.mu.Unlock()
			p.printHosts(ctx, followed, false)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// noteRun adds a run to the list that follow polls, or removes the run if it has ended.
func (p *runPrinter) noteRun(run hostRun) {
	if !p.isLive {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.followedRuns = slices.DeleteFunc(p.followedRuns, func(other hostRun) bool { return other.node == run.node })
	if run.mayBeActive() {
		p.followedRuns = append(p.followedRuns, run)
	}
}

func (r hostRun) mayBeActive() bool {
	return r.state == client.StateRunning || r.state == client.StateUnknown
}

// printRuns prints the output of failed or active runs, and the notes of successful runs.
func (p *runPrinter) printRuns(ctx context.Context, runs []hostRun) {
	if p.session.operator == nil {
		return // a query needs the signature of a client
	}
	inState := func(state string) []hostRun {
		return slices.DeleteFunc(slices.Clone(runs), func(run hostRun) bool { return run.state != state })
	}
	failed, done := slices.Concat(inState(client.StateFailed), inState(client.StateRunning)), inState(client.StateDone)
	omitted := 0
	if !p.isLive {
		done = slices.DeleteFunc(done, func(run hostRun) bool { return run.hasNoNotes })
		omitted = max(0, len(failed)-maxFailingHosts)
		failed, done = failed[:len(failed)-omitted], done[:min(len(done), maxNoteHosts)]
	}
	p.printHosts(ctx, slices.Concat(done, failed), true)
	if omitted > 0 {
		p.print(fmt.Sprintf("secgossip: the output on %d more hosts is not shown; --output shows all", omitted))
	}
}

// printHosts asks hosts once for their runs, and prints the new parts. isLast is set if the wait has ended.
func (p *runPrinter) printHosts(ctx context.Context, hosts []hostRun, isLast bool) {
	var hidden []string
	for group := range slices.Chunk(hosts, question.MaxOutputHosts) {
		nodes := convertAll(group, func(host hostRun) string { return host.node })
		answers := p.session.askForOutput(ctx, p.name, nodes...)
		p.mu.Lock()
		for _, host := range group {
			if p.printHost(host, answers[host.node].GetRuns(), isLast) && !p.hiddenHosts[host.node] {
				p.hiddenHosts[host.node], hidden = true, append(hidden, safeText(host.node))
			}
		}
		p.mu.Unlock()
	}
	if len(hidden) > 0 {
		p.print(fmt.Sprintf("secgossip: this client may not read the output and the notes on %s. "+
			"To allow it, set show-output: yes for the handler there", strings.Join(hidden, ", ")))
	}
}

// printBlocked prints why handlers cannot run on the hosts in the state verdict.Blocked.
func (p *runPrinter) printBlocked(ctx context.Context, states map[string]verdict.State) {
	nodes := verdict.ListHosts(states, verdict.Blocked)
	if nodes = nodes[:min(len(nodes), maxFailingHosts)]; len(nodes) == 0 {
		return
	}
	asked, _ := question.Ask(ctx, p.session.sendQuestion, question.Value{Name: p.name, Nodes: nodes})
	for _, node := range nodes {
		if reason := asked.ByHost[node].GetRollout().GetBlockedReason(); reason != "" {
			p.printNote(node, "the event waits for a handler: "+reason)
		}
	}
}

// askForOutput returns the answers of hosts with their latest runs for a name. It omits the hosts that do not answer.
func (s *session) askForOutput(
	ctx context.Context, name string, nodes ...string,
) map[string]*secgossipv1.ValueProgress {
	asked, _ := question.Ask(ctx, s.sendQuestion,
		question.Value{Name: name, Nodes: nodes, Detail: question.Output, Timeout: outputTimeout})
	return asked.ByHost
}
