package runner

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/runs/action"
	"github.com/secgossip/secgossip/internal/test/fixture"
	"github.com/secgossip/secgossip/internal/test/loopback"
	"github.com/secgossip/secgossip/rpcauth"
)

// This file runs real jobs for one event, and lists each state that a crash can leave. See restarts_linux_test.go.

// The true states of a job, as one letter each.
const queued, begun, succeeded, failed = 'q', 'b', 's', 'f'

// jobNames holds the name of each job, as one letter each.
const jobNames = "AB"

// crash holds the true state of an event, and the files that the next agent finds.
type crash struct {
	jobs        string // the true state of each job
	journalKind string // complete, lost or old
	journal     string
	outcome     string         // the last line in the file of outcomes
	traces      [2]runnerTrace // the files of unfinished runs

	isAcknowledged bool // the network process has discarded the event
	isWarned       bool // the status lists the event as missed

	// These facts hold for all later restarts too.
	isUnmatched       bool // a restart has found neither an outcome nor a run
	hasLostOutcome    bool // a restart has found no outcome
	hasRemovedAllRuns bool // a restart has kept no job that had begun
	isClientEvicted   bool
	hasBrokenProgram  bool // the kernel has refused to execute the only job
}

type runnerTrace struct{ name, content string }

// hasStoredEvent reports whether the runner keeps the event, because it could not execute the program of a job.
func (c crash) hasStoredEvent() bool { return strings.HasSuffix(c.traces[0].name, ".json") }

// crashLab is a home in which runners start from the files of a crash.
type crashLab struct {
	home   homedir.Home
	folder string // holds a pipe and a count of runs for each job
	raw    []byte
	event  *rpcauth.Event
}

func (l crashLab) pathOf(name string) string {
	return filepath.Join(l.home.DefaultStateDir().Runner(), name)
}

// startRunner restores the files of c, and returns a runner with the named jobs. Each job counts its run, and then
// executes command. The jobs are actions, because the self-test of a sandbox would take too long.
func (l crashLab) startRunner(t *testing.T, c crash, names, command string) *Runner {
	check(t, os.RemoveAll(l.pathOf("")))
	check(t, os.MkdirAll(l.pathOf("unfinished"), 0o700))
	files := map[string]string{"outcomes": c.outcome, "runs.journal": c.journal}
	for _, trace := range c.traces {
		files["unfinished/"+trace.name] = trace.content
	}
	for name, content := range files {
		if content != "" {
			check(t, os.WriteFile(l.pathOf(name), []byte(content), 0o600))
		}
	}
	settings := loopback.Settings()
	for name := range strings.SplitSeq(names, "") {
		line := fmt.Sprintf("job=%s/%s; echo >> $job.runs; %s", l.folder, name, command)
		// An action that can answer queries has no pause between its runs.
		job := action.Action{Name: name, Line: line, Timeout: time.Minute, MaxAnswer: 1}
		settings.Handlers = append(settings.Handlers, handler.Spec{
			Name: name, Program: "action " + name, Shell: true,
			Filters:      []handler.Filter{{Kind: handler.KindUser, Name: "deploy"}, {Kind: handler.KindEpoch}},
			Settings:     handler.Settings{Actions: map[string]string{name: line}},
			AgentActions: action.Definitions{Direct: name, WithUser: map[string]action.Action{name: job}},
		})
	}
	r, err := New(l.home, settings, Account{}, io.Discard)
	check(t, err)
	return r
}

// countRuns returns how often a job has begun in this lab.
func (l crashLab) countRuns(job int) int {
	content, _ := os.ReadFile(filepath.Join(l.folder, jobNames[job:job+1]+".runs")) // missing before the first run
	return len(content)
}

// copyFiles returns c with the current files of r.
func (l crashLab) copyFiles(r *Runner, c crash) crash {
	r.progress.mu.Lock()
	defer r.progress.mu.Unlock()
	read := func(name string) string {
		content, _ := os.ReadFile(l.pathOf(name)) // a missing file is empty
		return string(content)
	}
	c.journal, c.traces = read("runs.journal"), [2]runnerTrace{}
	for line := range strings.Lines(read("outcomes")) {
		c.outcome = line
	}
	entries, _ := os.ReadDir(l.pathOf("unfinished")) // startRunner has created the folder
	for i, entry := range entries {
		c.traces[i] = runnerTrace{entry.Name(), read("unfinished/" + entry.Name())}
	}
	c.isAcknowledged = c.isAcknowledged || len(r.progress.numbers) > 0
	return c
}

// recordHistory delivers the event, and returns the files before that and after each step. A step is the name of a
// job and its next state.
func (l crashLab) recordHistory(t *testing.T, first crash, steps []string) []crash {
	l.folder = t.TempDir()
	names := jobNames[:len(first.jobs)]
	r := l.startRunner(t, first, names, "read code < $job; exit $code")
	defer func() { check(t, r.Close()) }()
	var pipes []*os.File
	for name := range strings.SplitSeq(names, "") {
		path := filepath.Join(l.folder, name)
		check(t, syscall.Mkfifo(path, 0o600))
		pipe, err := os.OpenFile(path, os.O_RDWR, 0)
		check(t, err)
		defer pipe.Close()
		pipes = append(pipes, pipe)
	}
	r.handlers.Dispatch(handler.Event{Kind: handler.KindEpoch}) // keeps each job busy until its first step
	check(t, r.runEvent(&link.SignedEvent{Raw: l.raw, Number: 1}))
	history := []crash{first, l.copyFiles(r, first)}
	for _, step := range steps {
		job, now := strings.IndexByte(jobNames, step[0]), history[len(history)-1]
		finishedRuns := r.progress.outcomes.Lookup(l.event.ID).Runs
		_, err := fmt.Fprintln(pipes[job], strings.Count(step, string(failed)))
		check(t, err)
		if step[1] == begun {
			awaitStep(t, step, func() bool { return l.countRuns(job) == 2 })
		} else {
			awaitStep(t, step, func() bool { return r.progress.outcomes.Lookup(l.event.ID).Runs > finishedRuns })
		}
		now.jobs = now.jobs[:job] + step[1:] + now.jobs[job+1:]
		history = append(history, l.copyFiles(r, now))
	}
	return history
}

// listCrashes returns what a crash at the end of a history can leave. The journal is always current. A power cut or a
// full disk can leave any earlier outcome, with the traces of any time since then. The network process discards the
// event only after the runner has synced the outcome, and can lose that change too.
func listCrashes(history []crash) (all []crash) {
	for i, stored := range history {
		for _, traced := range history[i:] {
			if traced.hasStoredEvent() != history[len(history)-1].hasStoredEvent() {
				continue // the runner syncs each change of a stored event
			}
			for _, isAcknowledged := range []bool{history[0].isAcknowledged, stored.isAcknowledged} {
				c := history[len(history)-1]
				c.outcome, c.traces, c.isAcknowledged = stored.outcome, traced.traces, isAcknowledged
				all = append(all, c)
			}
		}
	}
	return all
}

// listFirstCrashes signs the event of the lab, and returns each crash during its first delivery. The jobs are
// interchangeable, so A always begins first.
func (l *crashLab) listFirstCrashes(t *testing.T) (all []crash) {
	r := l.startRunner(t, crash{}, "", "")
	r.beginOnce.Do(r.beginRuns)
	first := l.copyFiles(r, crash{journalKind: "complete"})
	operator, token := operatorOf(t, r)
	request := rpcauth.EventRequest{Cluster: r.publicIdentity.Trust.Cluster(), Name: "deploy"}
	firedAt := time.Now().Add(time.Second) // events have a coarser time than the start of the journal
	l.raw = must(t)(rpcauth.SignEvent(operator.Key, token, request, firedAt))
	var err error
	l.event, err = r.verifier.signatures.VerifyEvent(l.raw, time.Now())
	check(t, err)
	check(t, r.Close())

	orders := []string{"Ab As", "Ab Af"}
	for _, results := range []string{"ss", "sf", "fs", "ff"} {
		for _, order := range []string{"Ab A%c Bb B%c", "Ab Bb A%c B%c", "Ab Bb B%c A%c"} {
			orders = append(orders, fmt.Sprintf(order, results[0], results[1]))
		}
	}
	all = []crash{l.recordBrokenProgram(t, first)}
	for _, order := range orders {
		first.jobs = strings.Repeat(string(queued), strings.Count(order, string(begun)))
		history := l.recordHistory(t, first, strings.Fields(order))
		for end := range history {
			all = append(all, listCrashes(history[:end+1])...)
		}
	}
	for _, c := range all {
		lost, old := c, c
		lost.journalKind, lost.journal = "lost", ""
		old.journalKind, old.journal = "old", l.removeMarks(c.journal)
		all = append(all, lost)
		old.outcome = removeHandlerCount(c.outcome)
		if old.journal != c.journal || old.outcome != c.outcome {
			all = append(all, old)
		}
	}
	return all
}

// recordBrokenProgram returns the files after a stop, for a handler whose program the kernel refuses to execute.
func (l crashLab) recordBrokenProgram(t *testing.T, c crash) crash {
	program, path := must(t)(os.ReadFile("/bin/true")), filepath.Join(t.TempDir(), "program")
	program[18] = 0x15 // the ELF header now requires another processor
	fixture.Write(t, path, string(program), 0o755)
	r := l.startRunner(t, c, "", "")
	spec := handler.Spec{Name: "A", Program: path, Filters: []handler.Filter{{Kind: handler.KindUser}}}
	_, err := r.handlers.Update([]handler.Spec{spec}, loopback.Settings("handler-sandbox=reduced").HandlerDefaults)
	check(t, err)
	check(t, r.runEvent(&link.SignedEvent{Raw: l.raw, Number: 1}))
	awaitStep(t, "the failed start", func() bool { return len(r.handlers.History()) > 0 })
	check(t, r.Close())
	c.jobs = string(queued)
	c.hasBrokenProgram = true
	return l.copyFiles(r, c)
}

func awaitStep(t *testing.T, step string, isDone func() bool) {
	for deadline := time.Now().Add(time.Minute); !isDone(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("the step %q has not happened", step)
		}
	}
}

// removeMarks returns a journal as e29e8d3c writes it.
func (l crashLab) removeMarks(journal string) (old string) {
	const entrySize = 28
	mark := markOfEvent(l.event.IDText())
	for entry := range slices.Chunk([]byte(journal), entrySize) {
		if !bytes.HasPrefix(entry, mark[:]) {
			old += string(entry)
		}
	}
	return old
}

// removeHandlerCount returns a line of the file of outcomes as e29e8d3c writes it.
func removeHandlerCount(line string) string {
	if line == "" {
		return ""
	}
	return line[:strings.LastIndexByte(line, ' ')] + "\n"
}
