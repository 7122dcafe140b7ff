// Package ports finds the process that occupies a local port, so that an "address in use" error can name that
// process. It works only on Linux.
package ports

import "fmt"

// AppendProgramToHint appends the name of the program that occupies a port to hint, unless program is empty.
func AppendProgramToHint(hint, program string) string {
	if program == "" {
		return hint
	}
	return fmt.Sprintf("%s; it is taken by %s", hint, program)
}
