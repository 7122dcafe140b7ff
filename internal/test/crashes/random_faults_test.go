package crashes

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

func (w *world) startAgent(h *host) {
	w.logStep("start %s", h.Name)
	w.keepLog(h)
	w.must(w.Start(w.Context(), h.Node))
	h.shouldRun = true
}

// stopAgent ends an agent in a random way, and waits for the end of both of its processes.
func (w *world) stopAgent(h *host) {
	network := h.NetworkPID()
	way := pick(w, []struct {
		name   string
		pid    int
		signal syscall.Signal
	}{
		{"interrupt", h.PID(), syscall.SIGINT},
		{"terminate", h.PID(), syscall.SIGTERM},
		{"kill", h.PID(), syscall.SIGKILL},
		{"kill the network process of", network, syscall.SIGKILL},
	}...)
	w.logStep("%s %s", way.name, h.Name)
	if network == 0 {
		w.Fatalf("step %d: the agent of %s has no network process", w.step, h.Name)
	}
	h.noteSaved()
	w.must(syscall.Kill(way.pid, way.signal))
	w.must(lab.Await(w.Context(), func(context.Context) error {
		if h.IsRunning() || !lab.HasEnded(network) {
			return fmt.Errorf("the agent of %s still runs", h.Name)
		}
		return nil
	}))
	h.noteStopped()
	if way.signal == syscall.SIGINT {
		h.lastLeave = h.lastStop
	}
}

func (w *world) restartAgent(h *host) {
	w.stopAgent(h)
	w.startAgent(h)
}

func (w *world) cutNetwork(h *host) {
	w.logStep("cut the network of %s", h.Name)
	w.must(h.space.Filter(w.Context(), dropPackets))
	h.isCut = true
}

func (w *world) restoreNetwork(h *host) {
	w.logStep("restore the network of %s", h.Name)
	w.must(h.space.Unfilter(w.Context()))
	h.isCut = false
}

func (w *world) fillDisk(h *host) {
	w.logStep("fill the disk of %s", h.Name)
	h.noteSaved()
	w.must(h.takeSpace())
	h.isFull = true
}

func (w *world) freeDisk(h *host) {
	w.logStep("free the disk of %s", h.Name)
	w.must(h.returnSpace())
	h.isFull, h.lastFull = false, time.Now()
}

// repairHost restores the network and the disk space of a host.
func (w *world) repairHost(h *host) {
	if h.isCut {
		w.restoreNetwork(h)
	}
	if h.isFull {
		w.freeDisk(h)
	}
}

// repairAll ends all faults.
func (w *world) repairAll() {
	for _, h := range w.hosts {
		w.repairHost(h)
		if !h.IsRunning() {
			w.startAgent(h)
		}
	}
}

// checkAgentsRun checks that no agent has ended by itself, and starts such an agent again.
func (w *world) checkAgentsRun() {
	for _, h := range w.hosts {
		if h.shouldRun && !h.IsRunning() {
			w.failf("the agent of %s has ended by itself", h.Name)
			h.noteStopped()
			w.startAgent(h)
		}
	}
}

// reach is the set of hosts that an agent could reach at some time during a command.
type reach map[*host]bool

// addReachable adds the hosts that an agent can reach now.
func (w *world) addReachable(r reach, at *host) reach {
	for _, h := range w.byName {
		r[h] = r[h] || at.canReach(h)
	}
	return r
}

// runWithFault runs a command. In one of three cases, it also injects a random fault at a random moment
// during the command.
func (w *world) runWithFault(at *host, report any, args ...string) (exit, reach) {
	reachable := w.addReachable(reach{}, at)
	ended := make(chan exit, 1)
	go func() { ended <- w.runCommand(at, report, args...) }()
	if w.rng.IntN(3) == 0 {
		time.Sleep(time.Duration(w.rng.Int64N(int64(slowRun)))) // any moment is valid
		w.takeStep(w.faultSteps())
	}
	return <-ended, w.addReachable(reachable, at)
}
