package sockets

import "net"

// InterfaceAddrs is like net.InterfaceAddrs. If Linux refuses netlink sockets, it still returns the IPv4 addresses,
// each as a network with one address.
func InterfaceAddrs() ([]net.Addr, error) {
	all, err := net.InterfaceAddrs()
	if err != nil {
		if some := listAddrsByIoctl(); len(some) > 0 {
			return some, nil
		}
	}
	return all, err
}
