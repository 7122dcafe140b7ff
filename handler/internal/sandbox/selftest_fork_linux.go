package sandbox

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// tryForkOverLimit returns nil if the process limit is too high or the kernel does not enforce it for this user.
// A child process lowers its own limit to 0, so that the trial does not need thousands of processes. This process
// keeps its limit, because the Go runtime may start a thread at any time and crashes if that fails.
func tryForkOverLimit() error {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NPROC, &limit); err != nil || limit.Max > MaxProcesses*4 {
		return nil
	}
	pid, errno := forkUnderLimit(&unix.Rlimit{})
	if errno != 0 {
		return errno
	}
	var status unix.WaitStatus
	_, err := unix.Wait4(int(pid), &status, 0, nil)
	for err == unix.EINTR {
		_, err = unix.Wait4(int(pid), &status, 0, nil)
	}
	return succeedsIf(err != nil || status.ExitStatus() != int(unix.EAGAIN))
}

// forkUnderLimit starts a child that sets its process limit, forks, and exits with the error number of
// that fork. The child has no Go runtime, so it makes only raw system calls.
//
//go:nosplit
//go:norace
func forkUnderLimit(limit *unix.Rlimit) (pid uintptr, errno syscall.Errno) {
	pid, _, errno = syscall.RawSyscall6(unix.SYS_CLONE, uintptr(unix.SIGCHLD), 0, 0, 0, 0, 0)
	if pid != 0 {
		return pid, errno
	}
	_, _, _ = syscall.RawSyscall6(unix.SYS_PRLIMIT64, 0, unix.RLIMIT_NPROC, uintptr(unsafe.Pointer(limit)), 0, 0, 0)
	_, _, errno = syscall.RawSyscall6(unix.SYS_CLONE, uintptr(unix.SIGCHLD), 0, 0, 0, 0, 0)
	_, _, _ = syscall.RawSyscall6(unix.SYS_EXIT_GROUP, uintptr(errno), 0, 0, 0, 0, 0)
	return 0, errno
}
