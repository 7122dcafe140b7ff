package sockets

import (
	"net"
	"unsafe"

	"golang.org/x/sys/unix"
)

// maxIoctlAddrs limits the result of listAddrsByIoctl. A node advertises at most 8 addresses.
const maxIoctlAddrs = 256

// listAddrsByIoctl returns the IPv4 addresses of this host, or nil after an error. See SIOCGIFCONF in netdevice(7).
func listAddrsByIoctl() (all []net.Addr) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	defer unix.Close(fd)
	const entrySize = int32(unsafe.Sizeof(unix.Ifreq{}))
	entries := make([]unix.Ifreq, maxIoctlAddrs)
	list := struct {
		size  int32
		first *unix.Ifreq
	}{maxIoctlAddrs * entrySize, &entries[0]}
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.SIOCGIFCONF, uintptr(unsafe.Pointer(&list)))
	if errno != 0 {
		return nil
	}
	for _, entry := range entries[:list.size/entrySize] {
		if ip, err := entry.Inet4Addr(); err == nil {
			all = append(all, &net.IPNet{IP: append(net.IP(nil), ip...), Mask: net.CIDRMask(32, 32)})
		}
	}
	return all
}
