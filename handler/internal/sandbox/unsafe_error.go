package sandbox

import "fmt"

// UnsafeError is returned if other users could replace a program through a part of its path. Fix is the
// command that corrects the problem.
type UnsafeError struct {
	Part    string // the unsafe file, directory or symlink
	Problem string
	Fix     string
}

func (e *UnsafeError) Error() string {
	return fmt.Sprintf("%q %s; fix: %s", e.Part, e.Problem, e.Fix)
}
