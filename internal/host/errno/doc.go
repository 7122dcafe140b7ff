// Package errno names the errors of sockets for all systems. Package syscall has constants such as ECONNREFUSED for
// Windows too, but Windows never returns them.
package errno
