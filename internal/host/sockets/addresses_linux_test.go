package sockets

import (
	"net"
	"slices"
	"testing"

	"github.com/secgossip/secgossip/internal/test/missing"
)

func TestIoctlFindsTheSameIPv4AddressesAsNetlink(t *testing.T) {
	byNetlink, err := net.InterfaceAddrs()
	if err != nil {
		missing.Skipf(t, "needs netlink: %v", err)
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
