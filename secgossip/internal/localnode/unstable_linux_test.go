package localnode

import (
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// The host has a deprecated IPv6 address and a 464XLAT address, and later gets a stable address.
func TestUnstableAddressesAreALastResort(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("a network of its own needs root")
	}
	runtime.LockOSThread() // never unlocked, so that the thread and its namespace end with the test
	if err := syscall.Unshare(syscall.CLONE_NEWNET); err != nil {
		t.Skipf("no network of its own: %v", err)
	}
	ip := func(line string) {
		t.Helper()
		if said, err := exec.Command("ip", strings.Fields(line)...).CombinedOutput(); err != nil {
			t.Skipf("ip %s: %v: %s", line, err, said)
		}
	}
	wantAddresses := func(want ...string) {
		t.Helper()
		var got []string
		for _, addr := range HostAddresses(false) {
			if !addr.IsLoopback() {
				got = append(got, addr.String())
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	ip("link add eth0 type dummy")
	ip("link set eth0 up")
	ip("addr add 192.0.0.4/32 dev eth0")
	ip("addr add 2001:db8::1/64 dev eth0 nodad preferred_lft 0")
	wantAddresses("2001:db8::1")
	ip("addr add 2001:db8::2/64 dev eth0 nodad")
	wantAddresses("2001:db8::2")
	if addr := netip.MustParseAddr("2001:db8::1"); !unstableAddresses()[addr] {
		t.Errorf("%s does not count as unstable", addr)
	}
}
