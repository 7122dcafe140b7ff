package crashes

import (
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// step is a command or a fault. The agent of n is running when the step begins.
type step func(n *lab.Node)

// listSteps returns the steps of a seed in random order. Each seed has each kind of step.
func (tr *trial) listSteps() []step {
	steps := []step{
		tr.stop, tr.stop, tr.killAgent, tr.killAgent, tr.reload, tr.setValue, tr.setValue, tr.fireInvalid,
		tr.killDuringWait, tr.killDuringPause, tr.evictWithBacklog, tr.restartUnnoticed, tr.rotateAfterRestart,
		tr.waitAfterReboot, tr.fireAtAllAgents, tr.fireCoalescingBurst, tr.stopAllRuns, tr.stopQueuedRun,
		func(n *lab.Node) { tr.expireBacklog(n, folderJob) },
		func(n *lab.Node) { tr.expireBacklog(n, pick(tr, handlerJob, choiceJob, addressJob, versionJob)) },
	}
	for _, j := range listJobs() {
		steps = append(steps,
			func(n *lab.Node) { tr.sendAndCompare(n, tr.newRequest(j)) },
			func(n *lab.Node) { tr.disturbBurst(n, j) })
	}
	tr.random.Shuffle(len(steps), func(a, b int) { steps[a], steps[b] = steps[b], steps[a] })
	return steps
}

// start starts the agents that are not running.
func (tr *trial) start(nodes ...*lab.Node) {
	for _, n := range nodes {
		if !tr.isDown[n] {
			continue
		}
		tr.logStep("start %s", n.Name)
		tr.must(tr.Start(tr.Context(), n))
		tr.isDown[n] = false
	}
	tr.must(lab.CheckRunning(nodes))
}

// startAll starts the agents that are not running, and waits until they have joined.
func (tr *trial) startAll() {
	tr.start(tr.nodes...)
	tr.must(tr.AwaitAlive(tr.Context(), tr.keeper().Name, tr.nodes))
}

func (tr *trial) stop(n *lab.Node) {
	tr.logStep("stop %s", n.Name)
	tr.must(n.Stop())
	tr.isDown[n] = true
}

func (tr *trial) killAgent(n *lab.Node) {
	tr.logStep("kill %s", n.Name)
	if err := n.Kill(); err != nil {
		tr.Errorf("cannot kill %s: %v", n.Name, err)
	}
	tr.isDown[n] = true
	entries := tr.readLedger(n.Name)
	for _, r := range tr.requests {
		if record := r.hosts[n.Name]; !entries[record.ledgerOffset:].hasRunAfter(r.task) {
			record.isAtRisk = true
		}
	}
}

// restartUnnoticed restarts an agent before a member can suspect it, and fires an event while its new record spreads.
func (tr *trial) restartUnnoticed(n *lab.Node) {
	tr.startAll()
	tr.killAgent(n)
	tr.start(n)
	tr.sendAndCompare(pick(tr, tr.nodes...), tr.newRequest(pick(tr, listJobs()...)))
}

// rotateAfterRestart rotates the gossip key at a keeper that has just restarted. The rotation must reach all hosts.
func (tr *trial) rotateAfterRestart(*lab.Node) {
	tr.startAll()
	keeper := tr.keeper()
	tr.killAgent(keeper)
	tr.start(keeper)
	var result struct{ Missing []string }
	if exitCode, stderr := tr.call(&result, keeper.Name, keeper, "keys", "rotate"); exitCode != 0 {
		tr.Errorf("keys rotate: got exit code %d without %q, want 0: %s", exitCode, result.Missing, stderr)
	}
}

// waitAfterReboot stops all agents, and n last. It then waits for an event at n, while the other agents are starting.
// n has saved them as stopped, and must still wait for them.
func (tr *trial) waitAfterReboot(n *lab.Node) {
	tr.startAll()
	others := slices.DeleteFunc(slices.Clone(tr.nodes), func(other *lab.Node) bool { return other == n })
	for _, other := range others {
		tr.stop(other)
	}
	tr.stop(n)
	begin := time.Now()
	tr.start(n)
	r := tr.newRequest(handlerJob)
	var starter sync.WaitGroup
	defer starter.Wait()
	var bootTime time.Duration
	starter.Go(func() {
		for _, other := range others {
			if err := tr.Start(tr.Context(), other); err != nil {
				tr.Errorf("cannot start %s: %v", other.Name, err)
			}
			tr.isDown[other] = false
		}
		bootTime = time.Since(begin)
	})
	result := tr.send(n, r, "--wait=30s")
	starter.Wait()
	const maxBootTime = 7 * time.Second // n waits only for 10 s, and a busy machine may need longer
	if result.exitCode != 0 && bootTime < maxBootTime {
		tr.Errorf("%v got %+v, want exit code 0, because all agents ran after %v", r, result, bootTime)
	}
}

// reload changes all jobs of a host.
func (tr *trial) reload(n *lab.Node) {
	tr.logStep("reload %s", n.Name)
	tr.writeJobSettings(n.Name, time.Hour-tr.pickDuration(30*time.Minute).Round(time.Second))
	_, err := tr.Lab.Run(tr.Context(), lab.Command{Args: []string{"--home", tr.PathOf(n.Name), "reload"}})
	tr.must(err)
}

// setValue sets a new value and waits for it. It then sets another value, and disturbs a host during that run.
func (tr *trial) setValue(n *lab.Node) {
	tr.start(tr.keeper())
	tr.sendAndCompare(tr.keeper(), tr.newValue())
	release := tr.hold(n, tr.newValue())
	tr.send(tr.keeper(), tr.value)
	tr.awaitEntry(n.Name, startMark, tr.value)
	pick(tr, tr.killAgent, tr.reload)(n)
	release()
}

func (tr *trial) newValue() *request {
	tr.value = tr.newRequest(valueJob)
	tr.value.isValue = true
	return tr.value
}

// fireInvalid fires a payload that no action accepts.
func (tr *trial) fireInvalid(n *lab.Node) {
	r := tr.newRequest(pick(tr, plainJob, choiceJob, addressJob, versionJob, valueJob))
	r.argument = "in/valid"
	r.isInvalid = true
	tr.sendAndCompare(n, r)
}

// disturbBurst fires several events without any flag, and causes a fault while they are delivered, queued or running.
func (tr *trial) disturbBurst(n *lab.Node, j job) {
	for range 3 {
		tr.send(pick(tr, tr.listRunning()...), tr.newRequest(j))
	}
	tr.disturbSoon(n)
}

// fireCoalescingBurst is like disturbBurst, with the flag --coalesce.
func (tr *trial) fireCoalescingBurst(n *lab.Node) {
	j := pick(tr, handlerJob, plainJob, choiceJob, versionJob)
	for range 3 {
		r := tr.newRequest(j)
		r.canCoalesce = true
		tr.send(pick(tr, tr.listRunning()...), r)
	}
	tr.disturbSoon(n)
}

// fireAtAllAgents fires different payloads through all agents at the same time, so that some events arrive late.
func (tr *trial) fireAtAllAgents(*lab.Node) {
	senders := make(map[*request]*lab.Node)
	for _, at := range slices.Repeat(tr.listRunning(), 4) {
		senders[tr.newRequest(folderJob)] = at
	}
	var commands sync.WaitGroup
	for r, at := range senders {
		commands.Go(func() { tr.send(at, r) })
	}
	commands.Wait()
}

// disturbSoon kills, stops or reloads an agent.
func (tr *trial) disturbSoon(n *lab.Node) {
	time.Sleep(tr.pickDuration(maxRunTime)) // a random moment
	pick(tr, tr.killAgent, tr.stop, tr.reload)(n)
}

// killDuringWait kills an agent while a command waits at another agent.
func (tr *trial) killDuringWait(n *lab.Node) {
	tr.startAll()
	victim := n
	for victim == n {
		victim = pick(tr, tr.nodes...)
	}
	r := tr.newRequest(pick(tr, listJobs()...))
	delay := tr.pickDuration(maxRunTime)
	var killer sync.WaitGroup
	defer killer.Wait()
	killer.Go(func() {
		time.Sleep(delay)
		tr.killAgent(victim)
	})
	tr.sendAndCompare(n, r)
}
