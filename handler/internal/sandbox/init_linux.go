package sandbox

import (
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// runInit starts the program and waits for its end, as process 1 of the run.
//
// The program itself is not process 1, because programs do not expect what comes with
// that: the kernel drops every signal that process 1 has no handler for, even "kill $$",
// and makes it the parent of every orphan. When this process exits, the kernel kills
// what is left of the run, in whatever session it is, and only then reports the exit.
//
// This process is confined like the program, and offers the program nothing to take: it
// is not dumpable, so that only root can see its memory and descriptors, and its only
// descriptor is the control socket. runInit returns only if the program could not be
// started.
func runInit(job *job, control *os.File) error {
	if err := resetSignals(); err != nil {
		return err
	}
	// In a session of its own, "kill 0" in a script reaches the script's processes only.
	pid, err := syscall.ForkExec(fdPath(job.executableFD()), job.Argv, &syscall.ProcAttr{
		Env: job.Env, Files: []uintptr{0, 1, 2}, Sys: &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		return err
	}
	for _, fd := range job.descriptors() {
		unix.Close(*fd)
	}
	for fd := range 3 {
		unix.Close(fd) // Otherwise a pipe that the program closes stays open.
	}
	for {
		var ended unix.WaitStatus
		reaped, err := unix.Wait4(-1, &ended, 0, nil)
		switch {
		case err == unix.EINTR, err == nil && reaped != pid:
			continue
		case err != nil:
			syscall.Exit(1) // The agent notices that the exit status is missing.
		}
		how := exitReport{Status: ended}
		if awaitChildren() {
			how.Remains.Processes = processNames(func(pid, _ int) bool { return pid != os.Getpid() })
		}
		how.Remains.Files, how.Full = filesIn("."), isFull(".")
		text, _ := json.Marshal(how) // It has no value that JSON lacks.
		_, _ = control.WriteString(endedMark + string(text))
		syscall.Exit(0)
	}
}

// closeInherited closes a descriptor that was already open when the agent started
// (threat L04): it would stay open in process 1 for the whole run. Descriptors that this
// process has opened itself, which the Go runtime may need, are recognised by their
// close-on-exec flag.
func closeInherited(fd int) {
	if fd > programFD && isInherited(fd) {
		unix.Close(fd)
	}
}

// eachDescriptor calls do for every descriptor of this process except 0 to 2. Some
// kernels and container runtimes do not know close_range(2).
func eachDescriptor(do func(fd int)) error {
	entries, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if fd, err := strconv.Atoi(entry.Name()); err == nil && fd > 2 {
			do(fd)
		}
	}
	return nil
}

// isInherited reports whether a descriptor was open when this process was executed.
func isInherited(fd int) bool {
	flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0)
	return err == nil && flags&unix.FD_CLOEXEC == 0
}

// resetSignals restores the default action of every signal. The kernel drops signals
// that process 1 has no handler for, but with the Go runtime's handlers the first
// SIGTERM would end this process, and so the run. It bypasses the runtime, which would
// set the signals to "ignore" instead, and the program would inherit that.
func resetSignals() error {
	var byDefault [64]byte // A struct sigaction of zeros, wherever its fields are.
	for number := uintptr(1); number <= 64; number++ {
		if number == uintptr(unix.SIGKILL) || number == uintptr(unix.SIGSTOP) {
			continue
		}
		if _, _, errno := unix.Syscall6(unix.SYS_RT_SIGACTION, number, uintptr(unsafe.Pointer(&byDefault[0])), 0, 8, 0, 0); errno != 0 {
			return fmt.Errorf("signal %d: %w", number, errno)
		}
	}
	return nil
}

// verifyThreads checks the restrictions of each thread. Threads that do not execute the
// program stay for the whole run.
func verifyThreads(filtered bool) error {
	tasks, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return err
	}
	want := []string{
		"CapInh:\t" + noCapabilities, "CapPrm:\t" + noCapabilities, "CapEff:\t" + noCapabilities, "CapAmb:\t" + noCapabilities,
		"NoNewPrivs:\t1",
	}
	if filtered {
		want = append(want, "Seccomp:\t2")
	}
	for _, task := range tasks {
		status, err := os.ReadFile("/proc/self/task/" + task.Name() + "/status")
		if os.IsNotExist(err) {
			continue
		}
		if err != nil {
			return err
		}
		for _, line := range want {
			if !strings.Contains(string(status), "\n"+line+"\n") {
				return fmt.Errorf("thread %s is not confined: it lacks %q", task.Name(), line)
			}
		}
	}
	return nil
}

const noCapabilities = "0000000000000000"
