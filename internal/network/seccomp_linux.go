package network

import (
	"fmt"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// deniedCalls lists system calls that the network process never needs but an exploit would use. They start
// programs, inspect other processes, change mounts, create namespaces, or expose large parts of the kernel.
var deniedCalls = []uint32{
	unix.SYS_EXECVE, unix.SYS_EXECVEAT,
	unix.SYS_PTRACE, unix.SYS_PROCESS_VM_READV, unix.SYS_PROCESS_VM_WRITEV, unix.SYS_KCMP, unix.SYS_PIDFD_GETFD,
	unix.SYS_MOUNT, unix.SYS_UMOUNT2, unix.SYS_PIVOT_ROOT, unix.SYS_CHROOT, unix.SYS_MOVE_MOUNT, unix.SYS_OPEN_TREE,
	unix.SYS_FSOPEN, unix.SYS_FSMOUNT, unix.SYS_FSCONFIG, unix.SYS_FSPICK, unix.SYS_MOUNT_SETATTR, unix.SYS_OPEN_TREE_ATTR,
	unix.SYS_SETNS, unix.SYS_UNSHARE,
	unix.SYS_BPF, unix.SYS_PERF_EVENT_OPEN, unix.SYS_USERFAULTFD,
	unix.SYS_IO_URING_SETUP, unix.SYS_IO_URING_ENTER, unix.SYS_IO_URING_REGISTER,
	unix.SYS_KEYCTL, unix.SYS_ADD_KEY, unix.SYS_REQUEST_KEY,
	unix.SYS_INIT_MODULE, unix.SYS_FINIT_MODULE, unix.SYS_DELETE_MODULE, unix.SYS_KEXEC_LOAD, unix.SYS_KEXEC_FILE_LOAD,
	unix.SYS_REBOOT, unix.SYS_SWAPON, unix.SYS_SWAPOFF, unix.SYS_SETTIMEOFDAY, unix.SYS_CLOCK_SETTIME, unix.SYS_CLOCK_ADJTIME,
	unix.SYS_ADJTIMEX, unix.SYS_OPEN_BY_HANDLE_AT, unix.SYS_NAME_TO_HANDLE_AT, unix.SYS_PERSONALITY, unix.SYS_ACCT,
	unix.SYS_QUOTACTL, unix.SYS_SYSLOG, unix.SYS_SETHOSTNAME, unix.SYS_SETDOMAINNAME,
	unix.SYS_TRUNCATE, // truncation by path; ftruncate stays allowed
}

// lastKnownCall is the highest system call that was reviewed for deniedCalls. The x32 calls of amd64 are higher.
const lastKnownCall = unix.SYS_RSEQ_SLICE_YIELD

// installSeccompFilter permanently installs the seccomp filter on all threads of this process.
func installSeccompFilter() error {
	arch := map[string]uint32{"amd64": unix.AUDIT_ARCH_X86_64, "arm64": unix.AUDIT_ARCH_AARCH64}[runtime.GOARCH]
	if arch == 0 {
		return fmt.Errorf("no filter for %s", runtime.GOARCH)
	}
	filter := callFilter(arch, deniedCalls)
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	// A nonzero result is the ID of a thread that could not receive the filter.
	stuck, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_TSYNC, uintptr(unsafe.Pointer(&program)))
	runtime.KeepAlive(filter)
	if errno != 0 {
		return fmt.Errorf("seccomp: %w", errno)
	}
	if stuck != 0 {
		return fmt.Errorf("seccomp: thread %d has another filter", stuck)
	}
	return nil
}

// newNamespaces are the flags of clone(2) that create a namespace.
const newNamespaces = unix.CLONE_NEWNS | unix.CLONE_NEWCGROUP | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC |
	unix.CLONE_NEWUSER | unix.CLONE_NEWPID | unix.CLONE_NEWNET

// filter is a seccomp BPF program.
type filter []unix.SockFilter

// callFilter returns the filter of the network process. Denied calls and calls of another architecture fail with EPERM.
// Calls above lastKnownCall fail with ENOSYS, as on an older kernel.
func callFilter(arch uint32, denied []uint32) filter {
	var f filter
	f.loadArgument(dataArch)
	f = append(f, unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: arch, Jt: 1})
	f.refuseSyscall(unix.EPERM)
	f.loadArgument(dataNumber)
	f.whenLoaded(unix.BPF_JGE, lastKnownCall+1, func() { f.refuseSyscall(unix.ENOSYS) })
	for _, call := range denied {
		f.whenLoaded(unix.BPF_JEQ, call, func() { f.refuseSyscall(unix.EPERM) })
	}
	// clone3 and openat2 take their flags through a pointer, which a filter cannot follow. ENOSYS makes
	// callers fall back to clone and openat.
	f.whenLoaded(unix.BPF_JEQ, unix.SYS_CLONE3, func() { f.refuseSyscall(unix.ENOSYS) })
	f.whenLoaded(unix.BPF_JEQ, unix.SYS_OPENAT2, func() { f.refuseSyscall(unix.ENOSYS) })
	f.whenLoaded(unix.BPF_JEQ, unix.SYS_CLONE, func() { // Go needs clone to start threads
		f.loadArgument(dataArguments)
		f.whenLoaded(unix.BPF_JSET, newNamespaces, func() { f.refuseSyscall(unix.EPERM) })
		f.allowSyscall()
	})
	// Before ABI 3, Landlock does not control truncation without write access. That is possible with
	// truncate(2), which is denied above, and by opening a file with O_TRUNC.
	f.whenLoaded(unix.BPF_JEQ, unix.SYS_OPENAT, func() { f.refuseReadOnlyTruncate(2) })
	if arch == unix.AUDIT_ARCH_X86_64 {
		const open = 2 // arm64 has no such call
		f.whenLoaded(unix.BPF_JEQ, open, func() { f.refuseReadOnlyTruncate(1) })
	}
	f.allowSyscall()
	return f
}

// refuseReadOnlyTruncate appends instructions that deny opening a file with O_TRUNC but without write access,
// and allow all other flags. argument is the index of the flags argument.
func (f *filter) refuseReadOnlyTruncate(argument uint32) {
	f.loadArgument(dataArguments + 8*argument)
	*f = append(*f, unix.SockFilter{Code: unix.BPF_ALU | unix.BPF_AND | unix.BPF_K, K: unix.O_TRUNC | unix.O_ACCMODE})
	for _, mode := range []uint32{unix.O_RDONLY, unix.O_ACCMODE} {
		f.whenLoaded(unix.BPF_JEQ, unix.O_TRUNC|mode, func() { f.refuseSyscall(unix.EPERM) })
	}
	f.allowSyscall()
}

// Offsets in struct seccomp_data. The lower half of an argument comes first, since both
// architectures are little-endian.
const (
	dataNumber    = 0
	dataArch      = 4
	dataArguments = 16
)

func (f *filter) loadArgument(offset uint32) {
	*f = append(*f, unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: offset})
}

func (f *filter) returnAction(action uint32) {
	*f = append(*f, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: action})
}

func (f *filter) allowSyscall() { f.returnAction(unix.SECCOMP_RET_ALLOW) }

func (f *filter) refuseSyscall(errno unix.Errno) {
	f.returnAction(unix.SECCOMP_RET_ERRNO | uint32(errno))
}

// whenLoaded appends a conditional jump, followed by the instructions that body appends. Those instructions
// run only if the comparison of the loaded value with k is true.
func (f *filter) whenLoaded(comparison uint16, k uint32, body func()) {
	at := len(*f)
	*f = append(*f, unix.SockFilter{Code: unix.BPF_JMP | comparison | unix.BPF_K, K: k})
	body()
	(*f)[at].Jf = uint8(len(*f) - at - 1) // bodies are short, so the offset fits
}
