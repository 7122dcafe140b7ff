package sandbox

import (
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// terminate sends SIGTERM to the processes of a run, so that they can remove their locks and temporary files. It
// returns when exited is closed, or after GraceTime. The caller then kills the run.
func (s *shim) terminate(exited <-chan struct{}) {
	_, _ = s.pipes.control.agentEnd.Write([]byte{0}) // for isTerminating; the socket is closed if the run has no init
	for _, p := range processesOfRun(s.pid, listProcesses()) {
		if p.pid != s.pid || !s.spec.OwnUser { // SIGTERM would end an outer shim, and the run with it
			p.signal(syscall.SIGTERM)
		}
	}
	select {
	case <-exited:
	case <-time.After(GraceTime):
	}
}

// isTerminating reports whether the agent has called terminate. It checks the control socket, because process
// 1 of a run receives no signals.
func isTerminating() bool {
	n, _, err := unix.Recvfrom(controlFD, make([]byte, 1), unix.MSG_DONTWAIT)
	return err == nil && n == 1
}

// processesOfRun returns the members of the leader's session and their descendants. The leader comes first and
// descendants follow their parents, so that a shell cannot start its next command when its child ends.
func processesOfRun(leader int, all []process) (run []process) {
	children := make(map[int][]process)
	inSession := make(map[int]bool)
	for _, p := range all {
		children[p.parent] = append(children[p.parent], p)
		inSession[p.pid] = p.session == leader
	}
	for _, p := range all {
		switch {
		case p.pid == leader:
			run = slices.Insert(run, 0, p)
		case inSession[p.pid] && !inSession[p.parent]: // an orphan
			run = append(run, p)
		}
	}
	for i := 0; i < len(run); i++ {
		parent := run[i].pid
		run = append(run, children[parent]...)
		delete(children, parent)
	}
	return run
}

// signal sends a signal to p, unless another process has reused its pid.
func (p process) signal(signal syscall.Signal) {
	handle, err := os.FindProcess(p.pid) // opens a pidfd, which is safe against pid reuse
	if err != nil {
		return
	}
	defer handle.Release()
	if current, ok := readProcess(p.pid); ok && current.startTime == p.startTime {
		_ = handle.Signal(signal) // the process may have exited
	}
}
