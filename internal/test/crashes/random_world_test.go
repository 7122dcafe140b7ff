package crashes

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// world holds the cluster of the random test and the facts about it.
type world struct {
	*testing.T
	*lab.Lab
	rng       *rand.Rand
	step      int
	artifacts string // folder for the logs; the flag -artifacts keeps it

	slots  []hostSlot
	hosts  []*host          // hosts that are not evicted; the first is the keeper
	victim *host            // evicted and not yet replaced, or nil
	byName map[string]*host // all hosts that have ever existed
	events []*event

	reports  atomic.Int64    // number of outputs that commands have printed
	findings map[string]bool // formats of the reported failures
}

func newWorld(t *testing.T, tested *lab.Binary, seed uint64) *world {
	w := &world{
		T: t, Lab: tested.ForTest(t, "random"), rng: rand.New(rand.NewPCG(seed, 0)),
		byName: make(map[string]*host), findings: make(map[string]bool), artifacts: t.ArtifactDir(),
	}
	t.Cleanup(func() {
		for _, h := range w.byName {
			w.keepLog(h)
		}
	})
	w.must(w.WriteProgram("handler.sh", strings.ReplaceAll(handlerScript, "OUTPUT", w.Output("$SERF_SELF_NAME"))))
	w.makeSlots()
	for _, p := range w.slots {
		w.addHost(p)
	}
	return w
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatalf("step %d: %v", w.step, err)
	}
}

// logStep logs an action of the current step.
func (w *world) logStep(format string, args ...any) {
	w.Helper()
	w.Logf("%s step %d: %s", time.Now().UTC().Format("15:04:05.000"), w.step, fmt.Sprintf(format, args...))
}

// failf reports a false report, once for each format. The test continues, so that a frequent fault does not hide others.
func (w *world) failf(format string, args ...any) {
	w.Helper()
	if w.findings[format] {
		return
	}
	w.findings[format] = true
	w.Errorf("FALSE REPORT at step %d: %s", w.step, fmt.Sprintf(format, args...))
}

// keepLog appends the log of an agent to the artifacts of the test, because the next start replaces the log.
func (w *world) keepLog(h *host) {
	content, err := os.ReadFile(w.Log(h.Name))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	w.must(err)
	file, err := os.OpenFile(filepath.Join(w.artifacts, h.Name+".log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	w.must(err)
	_, err = file.Write(content)
	w.must(errors.Join(err, file.Close()))
}

// hostsWhere returns the hosts that are not evicted and meet a condition.
func (w *world) hostsWhere(isWanted func(*host) bool) []*host {
	return slices.DeleteFunc(slices.Clone(w.hosts), func(h *host) bool { return !isWanted(h) })
}

// exit holds the result of a command.
type exit struct {
	code      int
	stderr    string
	hasReport bool // the command has printed JSON
}

func (e exit) String() string { return fmt.Sprintf("exit code %d %q", e.code, e.stderr) }

// Exit codes of commands.
const (
	exitFailed = 1
	exitSilent = 5
)

// patientTimeout is the --timeout of commands that a loaded machine must not interrupt.
const patientTimeout = "--timeout=1m"

// runCommand runs a command against the agent of a host, and decodes its output into report. Any goroutine may call it.
func (w *world) runCommand(at *host, report any, args ...string) (end exit) {
	args = append([]string{"--home", w.PathOf(keeperName), "--rpc-addr", at.Name + "@" + at.hostSlot.rpcAddr(), "--json"}, args...)
	out, err := w.Lab.Run(w.Context(), lab.Command{Args: args, Prefix: at.Prefix})
	if refusal, ok := errors.AsType[*lab.CommandError](err); ok {
		end = exit{code: refusal.Code, stderr: refusal.Stderr}
	} else if err != nil {
		end = exit{code: -1, stderr: err.Error()}
	}
	if end.hasReport = json.Unmarshal([]byte(out), report) == nil; end.hasReport {
		w.reports.Add(1)
	} else if end.code == 0 {
		w.Errorf("%q printed %q, want JSON", args, out)
	}
	return end
}

// checkExitCode checks that the exit code of a command fits its output.
func (w *world) checkExitCode(command string, end exit, want int, report any) {
	w.Helper()
	if end.code != want {
		w.failf(command+" printed %+v and ended with %v, want exit code %d", report, end, want)
	}
}

// silentIf returns the expected exit code of a command for which the given number of hosts did not answer.
func silentIf(missing int) int {
	if missing > 0 {
		return exitSilent
	}
	return 0
}
