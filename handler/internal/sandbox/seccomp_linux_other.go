//go:build linux && !amd64 && !arm64

package sandbox

// nativeArch is 0, because this architecture has no seccomp filter. Handlers then
// run only with a reduced sandbox.
const nativeArch = 0

var (
	openCalls       []openCall
	neverCalledHere []uintptr
)
