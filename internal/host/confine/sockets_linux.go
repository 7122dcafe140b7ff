package confine

import "golang.org/x/sys/unix"

// ErrNoUnixSockets is the error for a refused Unix socket. Programs know it from systemd's RestrictAddressFamilies=,
// and its text differs from that of a refused file.
const ErrNoUnixSockets = unix.EAFNOSUPPORT

// UnreportedMessage is a flag for sendmsg(2) that keeps the call from the listener, so that a process can send the
// listener itself. The flag grants no access, and stream sockets ignore it.
const UnreportedMessage = unix.MSG_EOR

// filterSockets allows the families of sockets that the policy names. If hasListener is true, the listener receives the
// calls for other sockets. It must answer them with a socket that can reach nothing.
func (p Policy) filterSockets(f *filter, hasListener bool) {
	allowIf := func(isAllowed bool, errno unix.Errno) func() {
		switch {
		case isAllowed:
			return f.allowCall
		case hasListener:
			return f.askListener
		}
		return func() { f.refuseCall(errno) }
	}
	network, local := allowIf(p.CanUseNetwork, unix.EPERM), allowIf(p.CanUseUnixSockets, ErrNoUnixSockets)
	f.whenCall(unix.SYS_SOCKET, func() {
		// Threats L08 and L12: a local service works for its callers, outside their sandbox.
		f.whenArgument(0, unix.AF_UNIX, local)
		f.whenArgument(0, unix.AF_INET, network)
		f.whenArgument(0, unix.AF_INET6, network)
		f.whenArgument(0, unix.AF_NETLINK, func() {
			// Without capabilities, these protocols only list addresses, routes and connections, like /proc/net.
			f.whenArgument(2, unix.NETLINK_ROUTE, f.allowCall)
			f.whenArgument(2, unix.NETLINK_SOCK_DIAG, f.allowCall)
			// Only a capability permits a message for the audit log. Programs accept this error of a kernel without it.
			f.whenArgument(2, unix.NETLINK_AUDIT, func() { f.refuseCall(unix.EPROTONOSUPPORT) })
			network()
		})
		f.refuseCall(unix.EPERM)
	})
	if !hasListener {
		return
	}
	// A signal can interrupt the wait for the listener, so allowed calls should avoid it. The filter cannot read an
	// address, but the size suggests the family. A wrong guess grants no access.
	// A Unix path of 13, 14, 25 or 26 bytes can have the size of an internet address. If the network is allowed, the
	// listener sees no sendmsg, so it cannot report a refused datagram to a Unix socket.
	filterBySize := func(index uint32) func() {
		return func() {
			f.whenArgument(index, 0, f.allowCall)
			f.whenArgument(index, unix.SizeofSockaddrInet4, network)
			f.whenArgument(index, unix.SizeofSockaddrInet6, network)
			local()
		}
	}
	f.whenCall(unix.SYS_CONNECT, filterBySize(2))
	f.whenCall(unix.SYS_BIND, filterBySize(2))
	f.whenCall(unix.SYS_SENDTO, filterBySize(5))
	if !p.CanUseNetwork {
		f.filterOtherNetworkCalls()
	}
}

// filterOtherNetworkCalls lets the listener see the remaining uses of a forbidden internet socket.
func (f *filter) filterOtherNetworkCalls() {
	f.whenCall(unix.SYS_SENDMSG, func() {
		f.loadField(dataArgument + 8*2)
		f.addWhen(unix.BPF_JSET, UnreportedMessage, f.allowCall)
		f.askListener()
	})
	f.whenCall(unix.SYS_SENDMMSG, f.askListener)
	f.whenCall(unix.SYS_IOCTL, func() { f.whenArgument(1, unix.SIOCGIFADDR, f.askListener) })
	f.whenCall(unix.SYS_SETSOCKOPT, func() {
		f.whenArgument(1, unix.SOL_SOCKET, f.allowCall)
		f.whenArgument(1, unix.SOL_NETLINK, f.allowCall)
		f.refuseCall(0) // after an error for an option of TCP or IP, a program might not reveal its target
	})
}

// refuseDatagramPairs refuses socketpair(2) except for the two types that stay connected to each other. Any other pair
// can send to every datagram socket of the host. That includes SOCK_RAW, which the kernel turns into SOCK_DGRAM.
func (f *filter) refuseDatagramPairs() {
	const typeMask = 0xf // SOCK_TYPE_MASK, which removes flags such as SOCK_CLOEXEC
	f.loadField(dataArgument + 8)
	f.addInstruction(unix.BPF_ALU|unix.BPF_AND|unix.BPF_K, typeMask)
	for _, kind := range []uint32{unix.SOCK_STREAM, unix.SOCK_SEQPACKET} {
		f.addWhen(unix.BPF_JEQ, kind, func() { f.allowOnly(unix.AF_UNIX) })
	}
	f.refuseCall(ErrNoUnixSockets)
}
