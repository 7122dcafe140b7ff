//go:build !linux

package sockets

import "syscall"

// limitSegments does nothing on this system. Agents run on Linux, and their limit applies to both ends of a connection.
func limitSegments(_, _ string, _ syscall.RawConn) error { return nil }
