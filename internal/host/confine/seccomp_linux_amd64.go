package confine

import "golang.org/x/sys/unix"

const nativeArch = unix.AUDIT_ARCH_X86_64

// OpenCalls returns the calls of this architecture whose flags a filter can read.
func OpenCalls() []OpenCall { return []OpenCall{{unix.SYS_OPENAT, 2}, {unix.SYS_OPEN, 1}} }

var archDeniedCalls = []uintptr{unix.SYS_IOPERM, unix.SYS_IOPL, unix.SYS_MODIFY_LDT, unix.SYS_USELIB}

var archProgramCalls = []uintptr{unix.SYS_SYMLINK, unix.SYS_MKNOD}
