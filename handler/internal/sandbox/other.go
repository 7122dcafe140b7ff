//go:build !linux

package sandbox

import (
	"context"
	"math"
	"os"
)

// Main does nothing, because this platform has no shim.
func Main() {}

// CheckMain returns nil, because this platform has no shim.
func CheckMain() error { return nil }

// Check returns ErrUnsupported.
func Check(path string, agentUID int) error { return ErrUnsupported }

// EnterCgroup does nothing.
func EnterCgroup() {}

// HostMemory returns 0, because only handlers need the value.
func HostMemory() uint64 { return 0 }

// OpenFilesAllowed returns a very large number, because no program runs on this platform.
func OpenFilesAllowed() uint64 { return math.MaxInt64 }

// Confinement is a stub on this platform. New never returns one.
type Confinement struct{}

// New returns ErrUnsupported.
func New(Config) (*Confinement, error) { return nil, ErrUnsupported }

// SelfTest returns ErrUnsupported.
func (*Confinement) SelfTest() ([]Layer, error) { return nil, ErrUnsupported }

// TakeSelfTest returns false.
func (*Confinement) TakeSelfTest(*Confinement) bool { return false }

// Run returns ErrUnsupported.
func (*Confinement) Run(context.Context, Run) Result {
	return Result{ExitCode: -1, Err: ErrUnsupported}
}

// OmittedGroups returns nil.
func (*Confinement) OmittedGroups() []string { return nil }

// ListWritableMounts returns nil.
func (*Confinement) ListWritableMounts() []Mount { return nil }

// Watch returns at once.
func (*Confinement) Watch(context.Context) {}

// Sweep does nothing.
func (*Confinement) Sweep() {}

// OpenTrusted returns ErrUnsupported.
func OpenTrusted(string, int) (*os.File, error) { return nil, ErrUnsupported }
