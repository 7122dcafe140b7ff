package rpc

import (
	"fmt"
	"net"
	"syscall"
)

// describePeer says which user of this host is at the other end of a socket in the file system.
func describePeer(conn *net.UnixConn) string {
	who := localHostAddr
	raw, err := conn.SyscallConn()
	if err != nil {
		return who
	}
	_ = raw.Control(func(fd uintptr) {
		if peer, err := syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED); err == nil {
			who = fmt.Sprintf("user %d of %s", peer.Uid, localHostAddr)
		}
	})
	return who
}
