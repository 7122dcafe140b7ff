// Package container applies the restrictions of an ordinary container to this process, without a container runtime.
package container

import (
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Capabilities are Docker's default capabilities of root.
var Capabilities = []uintptr{
	unix.CAP_CHOWN, unix.CAP_DAC_OVERRIDE, unix.CAP_FOWNER, unix.CAP_FSETID, unix.CAP_KILL, unix.CAP_SETGID,
	unix.CAP_SETUID, unix.CAP_SETPCAP, unix.CAP_NET_BIND_SERVICE, unix.CAP_NET_RAW, unix.CAP_SYS_CHROOT,
	unix.CAP_MKNOD, unix.CAP_AUDIT_WRITE, unix.CAP_SETFCAP,
}

// RefusedCalls are system calls that runtimes refuse without CAP_SYS_ADMIN, or that older runtimes do not list.
var RefusedCalls = []uintptr{
	unix.SYS_MOUNT, unix.SYS_UMOUNT2, unix.SYS_UNSHARE, unix.SYS_SETNS, unix.SYS_PIVOT_ROOT, unix.SYS_KEYCTL,
	unix.SYS_ADD_KEY, unix.SYS_REQUEST_KEY, unix.SYS_OPEN_TREE, unix.SYS_MOVE_MOUNT, unix.SYS_MOUNT_SETATTR,
	unix.SYS_FSOPEN, unix.SYS_OPENAT2, unix.SYS_CLOSE_RANGE, unix.SYS_BPF, unix.SYS_PERF_EVENT_OPEN,
	unix.SYS_IO_URING_SETUP, unix.SYS_USERFAULTFD, unix.SYS_KCMP, unix.SYS_PIDFD_GETFD, unix.SYS_SYSLOG,
}

// LandlockCalls are the system calls of Landlock, which older runtimes refuse.
var LandlockCalls = []uintptr{
	unix.SYS_LANDLOCK_CREATE_RULESET, unix.SYS_LANDLOCK_ADD_RULE, unix.SYS_LANDLOCK_RESTRICT_SELF,
}

// KeepCapabilities removes all other capabilities from the programs that this thread executes.
func KeepCapabilities(kept []uintptr) (err error) {
	for capability := uintptr(0); err == nil && capability <= unix.CAP_LAST_CAP; capability++ {
		if !slices.Contains(kept, capability) {
			err = unix.Prctl(unix.PR_CAPBSET_DROP, capability, 0, 0, 0)
		}
	}
	return err
}

// RefuseCalls makes system calls fail with EPERM. With unshare(2), it also refuses clone(2) for new namespaces.
func RefuseCalls(numbers []uintptr) error {
	const numberOffset, flagsOffset = 0, 16 // in struct seccomp_data
	load := func(offset uint32) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: offset}
	}
	skipUnless := func(comparison uint16, k uint32, count uint8) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_JMP | comparison, K: k, Jf: count}
	}
	refuse := func(errno unix.Errno) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(errno)}
	}
	f := []unix.SockFilter{load(numberOffset), skipUnless(unix.BPF_JEQ, unix.SYS_CLONE3, 1), refuse(unix.ENOSYS)}
	for _, number := range numbers {
		f = append(f, skipUnless(unix.BPF_JEQ, uint32(number), 1), refuse(unix.EPERM))
	}
	if slices.Contains(numbers, unix.SYS_UNSHARE) {
		const flags = unix.CLONE_NEWUSER | unix.CLONE_NEWNS | unix.CLONE_NEWPID | unix.CLONE_NEWNET |
			unix.CLONE_NEWIPC | unix.CLONE_NEWUTS | unix.CLONE_NEWCGROUP
		f = append(f, skipUnless(unix.BPF_JEQ, unix.SYS_CLONE, 3),
			load(flagsOffset), skipUnless(unix.BPF_JSET, flags, 1), refuse(unix.EPERM))
	}
	f = append(f, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW})
	program := unix.SockFprog{Len: uint16(len(f)), Filter: &f[0]}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC,
		uintptr(unsafe.Pointer(&program))); errno != 0 {
		return errno
	}
	return nil
}
