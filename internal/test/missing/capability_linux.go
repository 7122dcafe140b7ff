package missing

import (
	"testing"

	"golang.org/x/sys/unix"
)

// SkipWithoutCapability skips a test unless this process has a capability. Root lacks most capabilities in a container.
func SkipWithoutCapability(t testing.TB, capability int, purpose string) {
	t.Helper()
	var sets [2]unix.CapUserData
	if err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0]); err != nil {
		t.Fatal(err)
	}
	if sets[capability/32].Effective&(1<<(capability%32)) == 0 {
		SkipPrivilegedf(t, "needs root with the capability %s", purpose)
	}
}
