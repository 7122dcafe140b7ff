// Package ports finds the process that occupies a local port, so that an "address in use" error can name that
// process. It works only on Linux.
package ports

import "github.com/secgossip/secgossip/internal/problem"

// AppendProgramToFix appends the name of the program that occupies a port to fix, unless program is empty.
func AppendProgramToFix(fix problem.Fix, program string) problem.Fix {
	if program == "" {
		return fix
	}
	return problem.Do("{}; it is taken by {}", fix, program)
}
