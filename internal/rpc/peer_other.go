//go:build !linux

package rpc

import "net"

// peerOf says who is at the other end of a socket in the file system.
func describePeer(*net.UnixConn) string { return localHostAddr }
