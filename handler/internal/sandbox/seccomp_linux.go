package sandbox

import (
	"errors"
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

// deniedCalls are system calls that no program here needs. Each one reaches other
// processes, the whole host, or a large part of the kernel that nothing else protects.
// The architecture adds its own.
//
// Threat L08: most of them need a capability that programs do not have. The filter is a
// second barrier, and the only one for calls that need no capability, such as io_uring,
// through which a program could make calls that are refused here.
var deniedCalls = []uintptr{
	// Other processes.
	unix.SYS_PTRACE, unix.SYS_PROCESS_VM_READV, unix.SYS_PROCESS_VM_WRITEV, unix.SYS_PROCESS_MADVISE,
	unix.SYS_KCMP, unix.SYS_PIDFD_GETFD,
	// Mounts and the root directory.
	unix.SYS_MOUNT, unix.SYS_UMOUNT2, unix.SYS_PIVOT_ROOT, unix.SYS_CHROOT, unix.SYS_MOVE_MOUNT, unix.SYS_OPEN_TREE,
	unix.SYS_OPEN_TREE_ATTR, unix.SYS_FSOPEN, unix.SYS_FSCONFIG, unix.SYS_FSMOUNT, unix.SYS_FSPICK, unix.SYS_MOUNT_SETATTR,
	unix.SYS_OPEN_BY_HANDLE_AT, unix.SYS_QUOTACTL, unix.SYS_QUOTACTL_FD, unix.SYS_FANOTIFY_INIT,
	unix.SYS_SETNS,
	// Kernel keyrings of the user, who may be the agent's too.
	unix.SYS_KEYCTL, unix.SYS_ADD_KEY, unix.SYS_REQUEST_KEY,
	// Large parts of the kernel.
	unix.SYS_BPF, unix.SYS_PERF_EVENT_OPEN, unix.SYS_USERFAULTFD,
	unix.SYS_IO_URING_SETUP, unix.SYS_IO_URING_ENTER, unix.SYS_IO_URING_REGISTER,
	// The host.
	unix.SYS_INIT_MODULE, unix.SYS_FINIT_MODULE, unix.SYS_DELETE_MODULE, unix.SYS_KEXEC_LOAD, unix.SYS_KEXEC_FILE_LOAD,
	unix.SYS_REBOOT, unix.SYS_SWAPON, unix.SYS_SWAPOFF, unix.SYS_ACCT, unix.SYS_SYSLOG, unix.SYS_VHANGUP,
	unix.SYS_SETTIMEOFDAY, unix.SYS_CLOCK_SETTIME, unix.SYS_CLOCK_ADJTIME, unix.SYS_ADJTIMEX,
	unix.SYS_SETHOSTNAME, unix.SYS_SETDOMAINNAME,
}

// lastKnownCall is the highest system call that was reviewed for neverCalled. The filter answers higher numbers with
// ENOSYS, like an older kernel, so that programs fall back to older calls. This also refuses the x32 calls of amd64,
// which are the same calls under higher numbers.
const lastKnownCall = unix.SYS_RSEQ_SLICE_YIELD

const (
	// newNamespaces are the flags of clone(2) that make one.
	newNamespaces = unix.CLONE_NEWNS | unix.CLONE_NEWCGROUP | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC |
		unix.CLONE_NEWUSER | unix.CLONE_NEWPID | unix.CLONE_NEWNET

	samePersonality = 0xffffffff // returns the current one
)

// Offsets in struct seccomp_data. Both architectures are little-endian, so the lower half
// of an argument comes first.
const (
	dataNumber   = 0
	dataArch     = 4
	dataArgument = 16
)

// filter is a program for the kernel's packet filter (BPF) that decides about system
// calls.
type filter []unix.SockFilter

func (f *filter) add(code uint16, k uint32) { *f = append(*f, unix.SockFilter{Code: code, K: k}) }

func (f *filter) loadField(offset uint32) { f.add(unix.BPF_LD|unix.BPF_W|unix.BPF_ABS, offset) }

func (f *filter) allowCall() { f.add(unix.BPF_RET|unix.BPF_K, unix.SECCOMP_RET_ALLOW) }

func (f *filter) refuseCall(errno unix.Errno) {
	f.add(unix.BPF_RET|unix.BPF_K, unix.SECCOMP_RET_ERRNO|uint32(errno))
}

// addWhen adds instructions that run only if the comparison of the loaded value with k
// holds.
func (f *filter) addWhen(comparison uint16, k uint32, body func()) {
	at := len(*f)
	f.add(unix.BPF_JMP|comparison|unix.BPF_K, k)
	body()
	(*f)[at].Jf = uint8(len(*f) - at - 1) // No body is longer than a few dozen.
}

// callFilter returns the filter for a program. If network is true, the filter allows internet sockets. If ask is true,
// the kernel asks the agent about these sockets. If truncation is true, the filter refuses to truncate files, which
// older versions of Landlock cannot do.
func callFilter(network, ask, truncation bool) filter {
	var f filter
	// A program can switch to the system calls of another architecture, in which the
	// numbers have other meanings.
	f.loadField(dataArch)
	f.addWhen(unix.BPF_JEQ, nativeArch, func() {
		f.loadField(dataNumber)
		f.addWhen(unix.BPF_JGE, lastKnownCall+1, func() { f.refuseCall(unix.ENOSYS) })
		f.add(unix.BPF_JMP|unix.BPF_JA, 1)
	})
	f.refuseCall(unix.ENOSYS)
	for _, number := range append(deniedCalls[:len(deniedCalls):len(deniedCalls)], neverCalledHere...) {
		f.addWhen(unix.BPF_JEQ, uint32(number), func() { f.refuseCall(unix.EPERM) })
	}
	// Its flags are in memory, which no filter can read. C libraries fall back to clone,
	// whose flags are in a register.
	f.addWhen(unix.BPF_JEQ, unix.SYS_CLONE3, func() { f.refuseCall(unix.ENOSYS) })
	f.addWhen(unix.BPF_JEQ, unix.SYS_CLONE, func() { f.refuseFlags(newNamespaces) })
	f.addWhen(unix.BPF_JEQ, unix.SYS_UNSHARE, func() { f.refuseFlags(newNamespaces | unix.CLONE_NEWTIME) })
	f.addWhen(unix.BPF_JEQ, unix.SYS_SOCKET, func() {
		families := []uint32{unix.AF_UNIX}
		if network {
			// Programs list network addresses by netlink.
			families = append(families, unix.AF_INET, unix.AF_INET6, unix.AF_NETLINK)
		} else if ask {
			f.loadField(dataArgument)
			for _, family := range []uint32{unix.AF_INET, unix.AF_INET6} {
				f.addWhen(unix.BPF_JEQ, family, func() { f.add(unix.BPF_RET|unix.BPF_K, unix.SECCOMP_RET_USER_NOTIF) })
			}
		}
		f.allowOnly(families...)
	})
	f.addWhen(unix.BPF_JEQ, unix.SYS_PERSONALITY, func() { f.allowOnly(0, samePersonality) })
	if truncation {
		f.refuseTruncation()
	}
	f.addWhen(unix.BPF_JEQ, unix.SYS_IOCTL, func() {
		f.loadField(dataArgument + 8)
		// These put text into a terminal as if its user had typed it.
		f.addWhen(unix.BPF_JEQ, unix.TIOCSTI, func() { f.refuseCall(unix.EPERM) })
		f.addWhen(unix.BPF_JEQ, unix.TIOCLINUX, func() { f.refuseCall(unix.EPERM) })
		f.allowCall()
	})
	f.allowCall()
	return f
}

// refuseTruncation replaces the Landlock right that exists since ABI 3. Older ones check
// whether a file is opened for writing, but a program can empty a file without that: by
// truncate(2), and by O_TRUNC with a read-only access mode or mode 3.
func (f *filter) refuseTruncation() {
	f.addWhen(unix.BPF_JEQ, unix.SYS_TRUNCATE, func() { f.refuseCall(unix.EPERM) })
	// Its flags are in memory. Programs fall back to openat.
	f.addWhen(unix.BPF_JEQ, unix.SYS_OPENAT2, func() { f.refuseCall(unix.ENOSYS) })
	for _, call := range openCalls {
		f.addWhen(unix.BPF_JEQ, uint32(call.number), func() {
			f.loadField(dataArgument + 8*uint32(call.flags))
			f.add(unix.BPF_ALU|unix.BPF_AND|unix.BPF_K, unix.O_TRUNC|unix.O_ACCMODE)
			f.addWhen(unix.BPF_JEQ, unix.O_TRUNC|unix.O_RDONLY, func() { f.refuseCall(unix.EPERM) })
			f.addWhen(unix.BPF_JEQ, unix.O_TRUNC|unix.O_ACCMODE, func() { f.refuseCall(unix.EPERM) })
			f.allowCall()
		})
	}
}

// openCall is a system call that opens a file by its path.
type openCall struct {
	number uintptr
	flags  int // the number of the argument that has them
}

// refuseFlags refuses a call that has any of these flags in its first argument, and
// allows it otherwise.
func (f *filter) refuseFlags(flags uint32) {
	f.loadField(dataArgument)
	f.addWhen(unix.BPF_JSET, flags, func() { f.refuseCall(unix.EPERM) })
	f.allowCall()
}

// allowOnly allows a call whose first argument is one of these values, and refuses it
// otherwise.
func (f *filter) allowOnly(values ...uint32) {
	f.loadField(dataArgument)
	for _, value := range values {
		f.addWhen(unix.BPF_JEQ, value, f.allowCall)
	}
	f.refuseCall(unix.EPERM)
}

// restrictCalls installs the filter on every thread of this process; the program
// inherits it. It needs no_new_privs. The listener is for refusals; -1: there is none.
func restrictCalls(spec *spec) (listener int, err error) {
	if nativeArch == 0 {
		return -1, errors.New("system calls: there is no filter for this architecture")
	}
	if !spec.Permissions.Network {
		// This fails if the agent is in a container whose runtime listens to such calls itself.
		const flags = unix.SECCOMP_FILTER_FLAG_TSYNC | unix.SECCOMP_FILTER_FLAG_TSYNC_ESRCH | unix.SECCOMP_FILTER_FLAG_NEW_LISTENER
		if listener, errno := setFilter(callFilter(false, true, spec.refusesTruncation()), flags); errno == 0 {
			return int(listener), nil
		}
	}
	culprit, errno := setFilter(callFilter(spec.Permissions.Network, false, spec.refusesTruncation()), unix.SECCOMP_FILTER_FLAG_TSYNC)
	if errno != 0 {
		return -1, fmt.Errorf("system calls: seccomp: %w", errno)
	}
	if culprit != 0 {
		return -1, fmt.Errorf("system calls: thread %d did not take the filter", culprit)
	}
	return -1, nil
}

func setFilter(f filter, flags uintptr) (result uintptr, errno unix.Errno) {
	program := unix.SockFprog{Len: uint16(len(f)), Filter: &f[0]}
	result, _, errno = unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	return result, errno
}

// verifyCalls checks that the kernel has a filter for this process, and that the filter
// refuses calls. asks says that the agent refuses sockets of the internet.
func verifyCalls(spec *spec, asks bool) error {
	mode, err := unix.PrctlRetInt(unix.PR_GET_SECCOMP, 0, 0, 0, 0)
	if err != nil || mode != unix.SECCOMP_MODE_FILTER {
		return fmt.Errorf("seccomp mode is %d (%v)", mode, err)
	}
	// There is no such operation, so the kernel itself returns another error.
	if _, _, errno := unix.Syscall(unix.SYS_KEYCTL, 1<<16, 0, 0); errno != unix.EPERM {
		return fmt.Errorf("keyctl is not refused: %v", errno)
	}
	// There is no such file, so the kernel itself returns another error.
	if err := unix.Truncate("", 0); spec.refusesTruncation() && err != unix.EPERM {
		return fmt.Errorf("truncate is not refused: %v", err)
	}
	if spec.Permissions.Network {
		return nil
	}
	family := unix.AF_INET
	if asks {
		family = unix.AF_NETLINK // The agent does not answer yet.
	}
	fd, err := unix.Socket(family, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != unix.EPERM {
		unix.Close(fd) // -1 if the kernel refused it for another reason.
		return fmt.Errorf("a socket of family %d is not refused: %v", family, err)
	}
	return nil
}

// requireCallFilter reports whether runs get a filter. Without one only a reduced
// sandbox is possible.
func requireCallFilter(reduced bool) (bool, error) {
	can := canFilterCalls()
	if !can && !reduced {
		return false, errors.New("this kernel cannot refuse system calls to handlers; " +
			"fix: a kernel with CONFIG_SECCOMP_FILTER on amd64 or arm64, or --handler-sandbox reduced")
	}
	return can, nil
}

// canFilterCalls reports whether this kernel supports filters that refuse a call.
func canFilterCalls() bool {
	action := uint32(unix.SECCOMP_RET_ERRNO)
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_GET_ACTION_AVAIL, 0, uintptr(unsafe.Pointer(&action)))
	return nativeArch != 0 && errno == 0
}
