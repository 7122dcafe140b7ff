//go:build linux && !amd64 && !arm64

package sandbox

// There is no filter for this architecture: handlers are refused unless the
// settings say reduced.
const nativeArch = 0

var (
	openCalls       []openCall
	neverCalledHere []uintptr
)
