//go:build !linux

package rpc

import "net"

// describePeer returns localHostAddr, because the peer's user is not available on this platform.
func describePeer(*net.UnixConn) string { return localHostAddr }
