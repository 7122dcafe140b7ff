package sockets

import (
	"net"
	"slices"
	"testing"
)

func TestIoctlFindsTheSameIPv4AddressesAsNetlink(t *testing.T) {
	byNetlink, err := net.InterfaceAddrs()
	if err != nil {
		t.Skip("needs netlink:", err)
	}
	listIPv4 := func(all []net.Addr) (texts []string) {
		for _, one := range all {
			if ip := one.(*net.IPNet).IP.To4(); ip != nil {
				texts = append(texts, ip.String())
			}
		}
		return slices.Sorted(slices.Values(texts))
	}
	if got, want := listIPv4(listAddrsByIoctl()), listIPv4(byNetlink); len(got) == 0 || !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
