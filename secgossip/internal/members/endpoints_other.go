//go:build !linux

package members

import "net/netip"

// unstableAddresses returns nil, because it is implemented only for Linux.
func unstableAddresses() map[netip.Addr]bool { return nil }
