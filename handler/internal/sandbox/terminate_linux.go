package sandbox

import (
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/host/procfs"
)

// terminate sends SIGTERM to the processes of a run, so that they can remove their locks and temporary files. It
// returns when exited is closed, or after GraceTime. The caller then kills the run.
func (s *shim) terminate(exited <-chan struct{}) {
	_, _ = s.pipes.control.agentEnd.Write([]byte{0}) // for isTerminating
	for _, p := range processesOfRun(s.pid) {
		signalProcess(p, syscall.SIGTERM)
	}
	awaitExit(exited, GraceTime)
}

func awaitExit(exited <-chan struct{}, limit time.Duration) {
	select {
	case <-exited:
	case <-time.After(limit):
	}
}

// hangUp makes the shim kill the run. If the program has not started yet, it never will.
func (s *shim) hangUp() {
	if conn, err := s.pipes.control.agentEnd.SyscallConn(); err == nil {
		_ = conn.Control(func(fd uintptr) { _ = unix.Shutdown(int(fd), unix.SHUT_WR) }) // the shim may have exited
	}
}

// isTerminating reports whether the agent has called terminate.
func isTerminating() bool {
	n, _, err := unix.Recvfrom(controlFD, make([]byte, 1), unix.MSG_DONTWAIT)
	return err == nil && n == 1
}

// signalProcess sends a signal to p, unless another process has reused its pid.
func signalProcess(p procfs.Process, signal syscall.Signal) {
	handle, err := os.FindProcess(p.PID) // opens a pidfd, which is safe against pid reuse
	if err != nil {
		return
	}
	defer handle.Release()
	if current, ok := procfs.ReadProcess(p.PID); ok && current.StartTime == p.StartTime {
		_ = handle.Signal(signal) // the process may have exited
	}
}
