package sandbox

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/rights"
	"github.com/secgossip/secgossip/internal/shell"
)

// Main turns this process into the shim if it was started as one, and does not return then. Otherwise it
// returns at once.
//
// The shim stands between the agent and the program. A process can only confine itself,
// Go cannot run code between fork and exec, and the agent must stay unconfined. So the
// agent starts a process of its own for that: see openShimFile. It confines itself step by step and
// then becomes the program or, in a process namespace, its parent and process 1 (see
// beInit). If any step fails, nothing of the program runs, and the agent gets the
// reason.
func Main() {
	if len(os.Args) == 0 {
		return
	}
	switch os.Args[0] {
	case selfTestName:
		runSelfTest()
	case leftoverName:
		runLeftover()
	case shimName:
		runShim()
	}
}

// CheckMain returns an error if this process is a shim for which Main was not called.
// Without this check it would start shims without end.
func CheckMain() error {
	if os.Args[0] == shimName {
		return errors.New("internal error: handler.ShimMain was not called first in main")
	}
	return nil
}

func runShim() {
	// Capabilities and the parent death signal belong to a thread, and must be set on the
	// one that executes the program.
	runtime.LockOSThread()
	// ps would show "exe", the last part of the path by which the shim was started.
	_ = os.WriteFile("/proc/self/comm", []byte("secgossip-run"), 0)
	// Under the last limits the garbage collector could not get any memory.
	debug.SetGCPercent(-1)
	control := os.NewFile(controlFD, "control socket")
	text := becomeHandler(control).Error()
	_, _ = control.WriteString(text[:min(len(text), maxStatus-len(readyMark))])
	syscall.Exit(1) // os.Exit would run exit hooks of the agent.
}

// becomeHandler confines this process, waits for its job and executes the program, or
// the self-test in its place. It returns only if that fails.
//
// A pre-forked shim waits for its job in the same confinement as the program will have.
// The job adds only the program, its arguments and environment, and the last limits.
func becomeHandler(control *os.File) error {
	var spec spec
	if err := readMemoryFile(specFD, "spec", &spec); err != nil {
		return err
	}
	if spec.OwnUser {
		return runOuterShim(&spec, control)
	}
	listener, err := confineSelf(&spec)
	if err != nil {
		return err
	}
	if err := reportConfined(listener); err != nil {
		return err
	}
	job, err := receiveJob(&spec)
	if err != nil {
		return err
	}
	return execProgram(job, control)
}

// confineSelf drops everything that no run of this program may have, and verifies that
// it is gone. The listener is for refusals; -1: there is none.
func confineSelf(spec *spec) (listener int, err error) {
	// Other processes of this user must not read its memory and descriptors. This ends for
	// the program itself when it is executed.
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		return -1, fmt.Errorf("making the shim unreadable: %w", err)
	}
	if err := eachDescriptor(closeInherited); err != nil {
		return -1, fmt.Errorf("inherited descriptors: %w", err)
	}
	if err := tieToAgent(spec.Parent); err != nil {
		return -1, err
	}
	unix.Umask(0o077)
	if err := setEarlyLimits(spec.CPUSeconds, spec.Permissions.FileSize); err != nil {
		return -1, err
	}
	for _, path := range spec.Writable {
		// An error in the next step could also mean that the host allows no namespaces.
		fd, err := openWritable(path)
		if err != nil {
			return -1, fmt.Errorf("writable path: %w", err)
		}
		unix.Close(fd)
	}
	if err := isolate(spec); err != nil {
		return -1, fmt.Errorf(namespaceErrPrefix+"%w", err)
	}
	if err := os.Chdir(spec.Work); err != nil {
		return -1, fmt.Errorf("working directory: %w", err)
	}
	if err := dropCapabilities(spec.EmptyBounding); err != nil {
		if len(spec.Namespaces) > 0 {
			return -1, fmt.Errorf(namespaceErrPrefix+"%w", err) // On some hosts a user namespace grants no capabilities.
		}
		return -1, err
	}
	if err := rights.ForbidNewPrivileges(); err != nil {
		return -1, err
	}
	if err := restrictFiles(spec); err != nil {
		return -1, err
	}
	// Every descriptor but 0 to 2 must close when the program is executed. Those that come
	// with the job are already marked.
	if err := eachDescriptor(unix.CloseOnExec); err != nil {
		return -1, fmt.Errorf("closing descriptors on exec: %w", err)
	}
	unix.Close(programFD)
	listener = -1
	if spec.FilterCalls {
		if listener, err = restrictCalls(spec); err != nil {
			return -1, err
		}
	}
	if err := verifyConfinement(spec, listener >= 0); err != nil {
		return -1, fmt.Errorf("confinement did not hold: %w", err)
	}
	return listener, nil
}

// execProgram sets the last limits and executes the program.
func execProgram(job *job, control *os.File) error {
	if job.InPlaceOf != "" {
		if err := checkAccess(job); err != nil {
			return err
		}
	}
	if _, err := control.WriteString(readyMark); err != nil {
		return err
	}
	if err := passDescriptor(job); err != nil {
		return err
	}
	if err := setLastLimits(job); err != nil {
		return err
	}
	if job.hasPIDNamespace() {
		return fmt.Errorf("executing %q: %w", job.Argv[0], runInit(job, control))
	}
	// This path makes the kernel execute the open file, as execveat would. But only
	// syscall.Exec keeps the Go runtime from starting a thread at the same moment, which the
	// kernel would refuse and which would crash the runtime.
	err := syscall.Exec(fdPath(job.executableFD()), job.Argv, job.Env)
	return fmt.Errorf("executing %q: %w", job.Argv[0], err)
}

// passDescriptor gives the program's own descriptor its number, under which it stays open when
// the program is executed.
func passDescriptor(job *job) error {
	if job.PassedAs == 0 {
		return nil
	}
	if err := unix.Dup3(job.extraFD, job.PassedAs, 0); err != nil {
		return fmt.Errorf("descriptor for the program: %w", err)
	}
	unix.Close(job.extraFD)
	job.extraFD = job.PassedAs
	return nil
}

// tieToAgent makes the kernel kill this process when the agent ends, and returns an
// error if the agent has ended already. In a process namespace every parent outside has
// id 0, also one that adopted the shim. There the shim fails at the control socket,
// which closed with the agent.
func tieToAgent(parent int) error {
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0); err != nil {
		return fmt.Errorf("parent death signal: %w", err)
	}
	if os.Getppid() != parent {
		return errors.New("the agent has ended")
	}
	return nil
}

// checkAccess checks access rights that only the user of the program can check.
func checkAccess(job *job) error {
	if err := unix.Access(fdPath(job.program), unix.X_OK); err != nil {
		return fmt.Errorf("uid %d may not execute %q: %w; fix: chmod a+x %s", job.UID, job.InPlaceOf, err, shell.Quote(job.InPlaceOf))
	}
	// The agent copies a script for its interpreter. That must not reveal it to a user who
	// may not read it.
	if job.Script {
		if err := unix.Access(fdPath(job.script), unix.R_OK|unix.X_OK); err != nil {
			return fmt.Errorf("uid %d may not read and execute it: %w; fix: chmod a+rx %s", job.UID, err, shell.Quote(job.Program))
		}
	}
	for _, path := range job.Writable {
		if err := unix.Access(path, unix.W_OK); err != nil {
			return fmt.Errorf("uid %d may not write to %q: %w; fix: chown %d %s", job.UID, path, err, job.UID, shell.Quote(path))
		}
	}
	return nil
}

// verifyConfinement asks the kernel what this process may still do. That a step returned no error
// does not prove that it worked.
func verifyConfinement(spec *spec, asks bool) error {
	ruid, euid, suid := unix.Getresuid()
	rgid, egid, sgid := unix.Getresgid()
	for _, uid := range []int{ruid, euid, suid} {
		if uid == 0 || uid != spec.UID {
			return fmt.Errorf("user ids are %d %d %d, not %d", ruid, euid, suid, spec.UID)
		}
	}
	for _, gid := range []int{rgid, egid, sgid} {
		if gid != spec.GID || spec.Switched && gid == 0 {
			return fmt.Errorf("group ids are %d %d %d, not %d", rgid, egid, sgid, spec.GID)
		}
	}
	groups, err := unix.Getgroups()
	if err != nil {
		return err
	}
	if !slices.Equal(slices.Sorted(slices.Values(groups)), slices.Sorted(slices.Values(spec.Groups))) {
		return fmt.Errorf("supplementary groups are %v, not %v", groups, spec.Groups)
	}
	locked, err := unix.PrctlRetInt(unix.PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0)
	if err != nil || locked != 1 {
		return fmt.Errorf("no_new_privs is %d (%v)", locked, err)
	}
	if err := verifyIsolation(spec); err != nil {
		return fmt.Errorf(namespaceErrPrefix+"%w", err)
	}
	if err := verifyThreads(spec.FilterCalls); err != nil {
		return err
	}
	if spec.FilterCalls {
		if err := verifyCalls(spec, asks); err != nil {
			return err
		}
	}
	return verifyCapabilities(spec.EmptyBounding)
}
