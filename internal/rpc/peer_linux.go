package rpc

import (
	"fmt"
	"net"
	"syscall"
)

// describePeer returns a description of the Unix user at the other end of conn.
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
