//go:build linux && !amd64 && !arm64

package confine

// nativeArch is 0, because this architecture has no seccomp filter. Handlers then
// run only with a reduced sandbox.
const nativeArch = 0

// OpenCalls returns nil, because this architecture has no filter.
func OpenCalls() []OpenCall { return nil }

var archDeniedCalls, archProgramCalls []uintptr
