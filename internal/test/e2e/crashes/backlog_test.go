package crashes

import (
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// The steps in this file cause a fault while an event waits in its queue.

// actionPause is the time between two runs of an action, as docs/reference/jobs.md states it.
const actionPause = 2 * time.Second

// hold keeps the run for r from finishing on a host, until release is called.
func (tr *trial) hold(n *lab.Node, r *request) (release func()) {
	path := filepath.Join(tr.holdFolder(n.Name), string(r.job)+r.argument)
	tr.must(os.WriteFile(path, nil, 0o600))
	return func() { tr.must(os.Remove(path)) }
}

// occupy sends r, and waits until it has started on a host. The run lasts until release is called.
func (tr *trial) occupy(n *lab.Node, r *request) (release func()) {
	release = tr.hold(n, r)
	tr.send(n, r)
	tr.awaitEntry(n.Name, startMark, r)
	return release
}

// expireBacklog lets an event expire in its queue, and restarts the agent. It then fires another event of that name,
// which must not hide the missed payload unless it is a version.
func (tr *trial) expireBacklog(n *lab.Node, j job) {
	release := tr.occupy(n, tr.newRequest(j))
	r := tr.newRequest(j)
	r.hasShortLife = true
	tr.send(n, r)
	time.Sleep(shortLife)
	tr.killAgent(n)
	release()
	tr.start(n)
	tr.sendAndCompare(n, tr.newRequest(j))
}

// killDuringPause kills an agent between two runs of an action. The second event has not begun, so it must still run.
func (tr *trial) killDuringPause(n *lab.Node) {
	j := pick(tr, choiceJob, versionJob)
	first := tr.newRequest(j)
	release := tr.occupy(n, first)
	second := tr.newRequest(j)
	tr.send(n, second)
	earliestStart := time.Now().Add(actionPause)
	release()
	tr.awaitEntry(n.Name, endMark, first)
	time.Sleep(actionPause / 4) // a moment within the pause
	tr.killAgent(n)
	isLate := time.Now().After(earliestStart)
	tr.start(n)
	if isLate {
		tr.logStep("the machine is too busy for a kill within the pause")
		return
	}
	tr.awaitEntry(n.Name, endMark, second)
}

// evictWithBacklog evicts a client whose event is queued. If the host confirms the eviction, the event must not start.
func (tr *trial) evictWithBacklog(n *lab.Node) {
	const guest = "guest"
	tr.startAll()
	tr.must(tr.IssueClient(tr.Context(), tr.keeper().Name, guest, "event:*"))
	j := pick(tr, handlerJob, choiceJob, addressJob, versionJob)
	release := tr.occupy(n, tr.newRequest(j))
	defer release()
	r := tr.newRequest(j)
	r.guest = guest
	tr.send(n, r)
	var eviction struct{ Confirmed []string }
	exitCode, stderr := tr.call(&eviction, tr.keeper().Name, tr.keeper(), "evict", "--timeout=1m", "client", guest)
	tr.logStep("evict %s: exit code %d", guest, exitCode)
	if !slices.Contains(eviction.Confirmed, n.Name) {
		tr.Fatalf("%q confirmed the eviction, want also %s: %s", eviction.Confirmed, n.Name, stderr)
	}
	r.hosts[n.Name].isRuledOut = true
	pick(tr, tr.killAgent, tr.reload)(n)
}
