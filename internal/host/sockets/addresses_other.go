//go:build !linux

package sockets

import "net"

// listAddrsByIoctl returns nil, because only Linux needs netlink.
func listAddrsByIoctl() []net.Addr { return nil }
