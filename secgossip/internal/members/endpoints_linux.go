package members

import (
	"net/netip"
	"syscall"
)

// unstableAddresses returns the IPv6 addresses of this host that are unsuitable for a record: temporary privacy
// addresses (RFC 8981), deprecated addresses, and addresses that have not passed duplicate address detection.
func unstableAddresses() map[netip.Addr]bool {
	all := make(map[netip.Addr]bool)
	table, err := syscall.NetlinkRIB(syscall.RTM_GETADDR, syscall.AF_INET6)
	if err != nil {
		return all
	}
	messages, err := syscall.ParseNetlinkMessage(table)
	if err != nil {
		return all
	}
	for _, m := range messages {
		if m.Header.Type != syscall.RTM_NEWADDR || len(m.Data) < syscall.SizeofIfAddrmsg {
			continue
		}
		const unstable = syscall.IFA_F_TEMPORARY | syscall.IFA_F_DEPRECATED | syscall.IFA_F_TENTATIVE | syscall.IFA_F_DADFAILED
		// See rtnetlink(7).
		if family, flags := m.Data[0], m.Data[2]; family != syscall.AF_INET6 || flags&unstable == 0 {
			continue
		}
		attributes, err := syscall.ParseNetlinkRouteAttr(&m)
		if err != nil {
			continue
		}
		for _, a := range attributes {
			if addr, ok := netip.AddrFromSlice(a.Value); ok && a.Attr.Type == syscall.IFA_ADDRESS {
				all[addr] = true
			}
		}
	}
	return all
}
