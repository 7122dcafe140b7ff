package sockets

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// readSendState returns the state from TCP_INFO; see tcp(7). Before its first sample, the kernel reports the largest
// possible round trip.
func readSendState(conn *net.TCPConn) (state sendState, isKnown bool) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return sendState{}, false
	}
	var info *unix.TCPInfo
	var infoErr error
	err = raw.Control(func(fd uintptr) {
		info, infoErr = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	})
	if err != nil || infoErr != nil {
		return sendState{}, false
	}
	return sendState{
		minRoundTrip: time.Duration(info.Min_rtt) * time.Microsecond,
		hasBacklog:   info.Notsent_bytes > 0,
	}, true
}
