package sandbox

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/shell"
)

// shim is one start of the shim for one run, as the agent sees it.
type shim struct {
	c     *Confinement
	dir   *scratch
	spec  *spec
	group *cgroup // nil: none

	reachedLimits ReachedLimits // by the count of the group, when that has ended
	view          *hostView     // the host before the start of a pre-forked shim; nil: it was started for its run

	pid          int // 0: not started, or reaped
	pipes        *runPipes
	ended        chan struct{} // closed when the process is reaped
	parentThread sync.WaitGroup
}

// newShim makes the scratch directory and the spec of a run. It starts nothing yet.
func (c *Confinement) newShim() (*shim, error) {
	dir, err := newScratch(c.scratchRoot, c.account)
	if err != nil {
		return nil, err
	}
	s := &shim{c: c, dir: dir}
	if s.spec, err = c.newSpec(dir); err != nil {
		s.endShim()
		return nil, err
	}
	return s, nil
}

// startShim starts the shim as the program's user, in a session of its own. executed is the file that the shim will
// execute.
func (s *shim) startShim(executed *os.File) (err error) {
	if s.c.newGroup != nil {
		if s.group, err = s.c.newGroup(s.spec.Permissions); err != nil {
			return err
		}
	}
	if s.pipes, err = newRunPipes(s.c.account); err != nil {
		return err
	}
	defer s.pipes.closeChildEnds()
	settings, err := memoryFile("spec", s.spec)
	if err != nil {
		return err
	}
	defer settings.Close()
	file, err := openShimFile()
	if err != nil {
		return err
	}
	files := []*os.File{
		s.pipes.stdin.childEnd, s.pipes.stdout.childEnd, s.pipes.stderr.childEnd,
		specFD: settings, controlFD: s.pipes.control.childEnd, programFD: executed, shimFD: file,
	}
	sys, err := s.attributes()
	if err != nil {
		return err
	}
	s.ended = make(chan struct{})
	started := make(chan error)
	s.parentThread.Go(func() {
		// The kernel sends Pdeathsig when the thread ends that started the process, not
		// only when the agent does. Without the lock the Go runtime could end that thread,
		// and the program would be killed.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		proc, err := os.StartProcess(fdPath(shimFD), []string{shimName}, &os.ProcAttr{
			Dir: "/", Env: shimEnvironment, Files: files, Sys: sys,
		})
		if err == nil {
			s.pid = proc.Pid
			_ = proc.Release() // reapGroup waits for it by its process id.
		}
		started <- err
		if err == nil {
			<-s.ended
		}
	})
	if err := <-started; err != nil {
		if sys.Cloneflags != 0 {
			return fmt.Errorf(namespaceErrPrefix+"starting the shim: %w", err)
		}
		return fmt.Errorf("starting the shim as uid %d: %w; fix: chmod a+x %s, and let the agent have CAP_SETUID and CAP_SETGID",
			s.c.account.uid, err, shell.Quote(ownPath()))
	}
	return nil
}

// ownPath returns the path of the agent's program.
func ownPath() string {
	path, err := os.Executable()
	if err != nil {
		return "secgossip"
	}
	return path
}

func (s *shim) attributes() (sys *syscall.SysProcAttr, err error) {
	sys = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
	if s.c.account.isOtherUser {
		// Without Groups it has no supplementary groups.
		sys.Credential = &syscall.Credential{Uid: uint32(s.c.account.uid), Gid: uint32(s.c.account.gid)}
	}
	if s.group != nil {
		sys.UseCgroupFD, sys.CgroupFD = true, int(s.group.dir.Fd())
	}
	if s.spec.OwnUser {
		return sys, nil // The process between sets the rest: see beOuter.
	}
	if s.c.canEmptyBounding() {
		// The shim needs this capability to empty the bounding set, and drops it with the
		// others.
		sys.AmbientCaps = []uintptr{unix.CAP_SETPCAP}
	}
	if len(s.spec.Namespaces) > 0 {
		startInNamespaces(sys, s.c.runNamespaces())
	}
	if sys.Cloneflags&unix.CLONE_NEWUSER != 0 {
		sys.GidMappingsEnableSetgroups = true // to empty them
		if sys.UidMappings, err = idMappings("/proc/self/uid_map"); err == nil {
			sys.GidMappings, err = idMappings("/proc/self/gid_map")
		}
	}
	return sys, err
}

// reap kills the process and its group, and waits until they are gone.
func (s *shim) reap() (unix.WaitStatus, error) {
	status, err := s.c.reapGroup(s.pid)
	s.pid = 0
	close(s.ended)
	s.parentThread.Wait()
	s.endGroup()
	return status, err
}

// endGroup kills what is left in the cgroup.
func (s *shim) endGroup() {
	if s.group == nil {
		return
	}
	s.reachedLimits = s.group.reachedLimits()
	_ = s.c.dyingGroups.remove() // the next run tries again, and Watch
	if s.group.killCgroup() != nil {
		s.c.dyingGroups.add(s.group)
	}
	s.group = nil
}

// endShim releases everything that the shim has, at any stage. A nil shim is allowed.
func (s *shim) endShim() {
	if s == nil {
		return
	}
	if s.pid != 0 {
		if _, err := s.reap(); err != nil {
			s.c.logger.Warn("sandbox process left behind", "err", err)
		}
	}
	s.endGroup()
	s.view.close()
	if s.pipes != nil {
		s.pipes.close()
	}
	if err := s.dir.remove(); err != nil {
		s.c.logger.Warn("temporary folder of a run left behind", "err", err)
	}
}

// killGroup kills the shim, or the program that it has become, and the rest of its
// process group. In a process namespace everything in it dies with process 1. Otherwise
// a process that started a session of its own survives; it stays confined, and the run
// does not wait for it.
func killGroup(leader int) { _ = unix.Kill(-leader, unix.SIGKILL) }

// waitUntilExited waits for the process to exit but does not reap it. Until it is reaped
// no other process group can get its number, so killGroup is safe.
func waitUntilExited(leader int) error {
	for {
		err := unix.Waitid(unix.P_PID, leader, nil, unix.WEXITED|unix.WNOWAIT, nil)
		if err != unix.EINTR {
			return err
		}
	}
}

// reapGroup kills the process group and waits a moment until it is gone: no child may
// outlive the time limit, and dying processes would count against the limits of the next
// run. It returns how the leader ended.
//
// It reaps every process of the group that is a child of the agent. If the agent is
// process 1 of a container, orphans are.
func (c *Confinement) reapGroup(leader int) (status unix.WaitStatus, err error) {
	killed := time.Now()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for reaped := false; ; {
		killGroup(leader)
		var ended unix.WaitStatus
		pid, err := unix.Wait4(-leader, &ended, unix.WNOHANG, nil)
		switch {
		case err == unix.EINTR:
			continue
		case pid == leader:
			status, reaped = ended, true
			continue
		case pid > 0:
			continue
		case !reaped && err != nil:
			return 0, fmt.Errorf("reaping the handler: %w", err)
		case reaped && unix.Kill(-leader, 0) == unix.ESRCH:
			return status, nil
		case !reaped && time.Since(killed) > killTime:
			return 0, errors.New("the handler could not be killed")
		case reaped && time.Since(killed) > dyingTime:
			c.logger.Debug("processes of a handler are still dying")
			return status, nil
		}
		<-tick.C
	}
}
