package members

import (
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// The host has a deprecated IPv6 address and a 464XLAT address, and later gets a stable address.
func TestUnstableAddressesAreALastResort(t *testing.T) {
	enterNetwork(t)
	runIP(t, "addr add 192.0.0.4/32 dev eth0")
	runIP(t, "addr add 2001:db8::1/64 dev eth0 nodad preferred_lft 0")
	wantAddresses(t, "2001:db8::1")
	runIP(t, "addr add 2001:db8::2/64 dev eth0 nodad")
	wantAddresses(t, "2001:db8::2")
	if addr := netip.MustParseAddr("2001:db8::1"); !unstableAddresses()[addr] {
		t.Errorf("%s does not count as unstable", addr)
	}
}

// With use_tempaddr, the kernel derives a temporary address from each address that has the flag mngtmpaddr. See
// ip-address(8) and ip-sysctl.rst of Linux.
func TestTemporaryAddressesAreNotAdvertised(t *testing.T) {
	enterNetwork(t)
	for name, value := range map[string]string{"use_tempaddr": "2", "accept_dad": "0"} {
		if err := os.WriteFile("/proc/sys/net/ipv6/conf/eth0/"+name, []byte(value), 0); err != nil {
			missing.SkipPrivilegedf(t, "cannot set %s: %v", name, err)
		}
	}
	runIP(t, "addr add 2001:db8::1/64 dev eth0 nodad mngtmpaddr")
	// A tentative address is also left out, so the test would pass without the check for temporary addresses.
	for deadline := time.Now().Add(time.Minute); runIP(t, "-6 addr show temporary -tentative") == ""; {
		if time.Now().After(deadline) {
			t.Fatalf("got the addresses\n%swant a usable temporary address", runIP(t, "-6 addr show"))
		}
	}
	wantAddresses(t, "2001:db8::1")
}

// enterNetwork moves the test into a new network namespace with the interface eth0.
func enterNetwork(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("a network of its own needs root")
	}
	runtime.LockOSThread() // never unlocked, so that the thread and its namespace end with the test
	if err := syscall.Unshare(syscall.CLONE_NEWNET); err != nil {
		missing.SkipPrivilegedf(t, "no network of its own: %v", err)
	}
	runIP(t, "link add eth0 type veth peer name eth1") // some kernels lack the type dummy
	runIP(t, "link set eth1 up")
	runIP(t, "link set eth0 up")
}

// runIP runs the program ip and returns its output. It skips the test if the program fails.
func runIP(t *testing.T, line string) string {
	t.Helper()
	output, err := exec.Command("ip", strings.Fields(line)...).CombinedOutput()
	if err != nil {
		missing.SkipPrivilegedf(t, "ip %s: %v: %s", line, err, output)
	}
	return string(output)
}

func wantAddresses(t *testing.T, want ...string) {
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
