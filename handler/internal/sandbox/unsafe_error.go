package sandbox

import (
	"fmt"

	"github.com/secgossip/secgossip/internal/problem"
)

// UnsafeError is returned if other users could replace a program through a part of its path. Fix is the
// command that corrects the problem.
type UnsafeError struct {
	Part    string // the unsafe file, directory or symlink
	Problem string
	Fix     string
}

func (e *UnsafeError) Error() string {
	return problem.JoinFix(fmt.Sprintf("%q %s", e.Part, e.Problem), e.Fix)
}

// FixCommand returns the field Fix.
func (e *UnsafeError) FixCommand() string { return e.Fix }
