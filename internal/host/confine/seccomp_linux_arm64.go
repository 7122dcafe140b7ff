package confine

import "golang.org/x/sys/unix"

const nativeArch = unix.AUDIT_ARCH_AARCH64

// OpenCalls returns the calls of this architecture whose flags a filter can read.
func OpenCalls() []OpenCall { return []OpenCall{{unix.SYS_OPENAT, 2}} }

var archDeniedCalls, archProgramCalls []uintptr
