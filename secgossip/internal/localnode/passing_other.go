//go:build !linux

package localnode

import "net/netip"

// passingAddresses are not known on this system.
func unstableAddresses() map[netip.Addr]bool { return nil }
