package rpc

import (
	"net"
	"syscall"
)

// peerUID returns the Unix user at the other end of conn, or unknownUser.
func peerUID(conn net.Conn) int {
	socket, ok := conn.(*net.UnixConn)
	if !ok {
		return unknownUser
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return unknownUser
	}
	uid := unknownUser
	_ = raw.Control(func(fd uintptr) {
		if peer, err := syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED); err == nil {
			uid = int(peer.Uid)
		}
	})
	return uid
}
