// Package errno defines portable socket errors. Package syscall also has constants such as ECONNREFUSED for
// Windows, but Windows never returns them.
package errno
