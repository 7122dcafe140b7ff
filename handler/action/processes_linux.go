package action

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/secgossip/secgossip/internal/host/procfs"
)

// process describes a process that has not exited.
type process struct {
	pid, parent, session int
	isStopped            bool
}

// readProcess returns false if the process has exited, even if its parent has not collected it.
func readProcess(pid int) (p process, isRunning bool) {
	stat, exists := procfs.ReadProcess(pid)
	if !exists {
		return p, false
	}
	return newProcess(stat)
}

func newProcess(stat procfs.Process) (p process, isRunning bool) {
	p = process{pid: stat.PID, parent: stat.Parent, session: stat.Session}
	p.isStopped = stat.State == 'T' || stat.State == 't'
	return p, stat.State != 'Z' && stat.State != 'X'
}

// isRunning reports whether p still exists. The session prevents a confusion with a later process of that number.
func (p process) isRunning() bool {
	current, isRunning := readProcess(p.pid)
	return isRunning && current.session == p.session
}

// isActive is like isRunning, but returns false while a signal or a debugger has stopped p.
func (p process) isActive() bool {
	current, isRunning := readProcess(p.pid)
	return isRunning && current.session == p.session && !current.isStopped
}

// readName returns the name under which a process was started. For a script, that is the name of its interpreter.
func (p process) readName() string {
	line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", p.pid)) // the process may have exited
	program, _, _ := strings.Cut(string(line), "\x00")
	return strings.TrimPrefix(filepath.Base(program), "-") // a login shell has this prefix
}

func (p process) isParentOf(other process) bool { return other.parent == p.pid }

// isIgnoring reports whether p ignores a signal. A shell starts its background programs in that way for SIGINT.
func (p process) isIgnoring(signal syscall.Signal) bool {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.pid)) // the process may have exited
	_, rest, _ := strings.Cut(string(status), "\nSigIgn:\t")
	text, _, _ := strings.Cut(rest, "\n")
	mask, err := strconv.ParseUint(text, 16, 64)
	return err == nil && mask&(1<<(signal-1)) != 0
}

func (p process) sendSignal(signal syscall.Signal) {
	_ = syscall.Kill(p.pid, signal) // the process may have exited
}

// job holds the sessions of one run: that of the command's shell, and those of its descendants. `su -c` starts its
// command in a new session. A daemon belongs to no job, because it has left the session, and its parent has exited.
type job struct{ sessions []int }

func newJob(leader int) *job { return &job{sessions: []int{leader}} }

// listProcesses returns the processes of the job. It remembers their sessions, because a signal may end their parents.
func (j *job) listProcesses() (members []process) {
	if len(j.sessions) == 0 { // the job has ended
		return nil
	}
	children := make(map[int][]process)
	for _, stat := range procfs.ListProcesses() {
		switch p, isRunning := newProcess(stat); {
		case !isRunning:
		case slices.Contains(j.sessions, p.session):
			members = append(members, p)
		default:
			children[p.parent] = append(children[p.parent], p)
		}
	}
	j.sessions = nil
	for i := 0; i < len(members); i++ {
		members = append(members, children[members[i].pid]...)
		if !slices.Contains(j.sessions, members[i].session) {
			j.sessions = append(j.sessions, members[i].session)
		}
	}
	return members
}

// canListProcesses reports whether /proc belongs to the namespace of this process.
func canListProcesses() bool {
	self, _ := os.Readlink("/proc/self")
	return self == strconv.Itoa(os.Getpid())
}
