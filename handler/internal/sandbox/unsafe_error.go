package sandbox

import (
	"fmt"

	"github.com/secgossip/secgossip/internal/problem"
)

// UnsafeError is returned if other users could replace a program through a part of its path. Fix is the
// command that corrects the problem. It is empty if such a command could harm an application.
type UnsafeError struct {
	Part    string // the unsafe file, directory or symlink
	Problem string
	Fix     string
}

func (e *UnsafeError) Error() string {
	text := fmt.Sprintf("%q %s", e.Part, e.Problem)
	if e.Fix == "" {
		return text
	}
	return problem.JoinFix(text, e.Fix)
}

// FixCommand returns the field Fix.
func (e *UnsafeError) FixCommand() string { return e.Fix }
