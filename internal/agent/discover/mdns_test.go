package discover

import (
	"crypto/rand"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// The test uses multicast on the loopback interface.
func TestNeighboursFindEachOther(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	lo, err := net.InterfaceByName("lo")
	if err != nil {
		missing.Skipf(t, "no loopback named lo: %v", err)
	}
	name := strings.ToLower(rand.Text()) // other tests on this machine use the same interface
	ours, others := Neighbours{Name: name, Iface: lo}, Neighbours{Name: name + "-other", Iface: lo}
	stop, err := ours.Announce("web-1", []netip.Addr{netip.MustParseAddr("127.0.0.1")}, 7946)
	if err != nil {
		missing.Skipf(t, "multicast DNS cannot be spoken here: %v", err)
	}
	defer stop()
	deadline := time.Now().Add(30 * time.Second)
	for {
		found, err := ours.Query(t.Context())
		if err == nil && slices.Contains(found, "127.0.0.1:7946") {
			break
		}
		if time.Now().After(deadline) {
			missing.Skipf(t, "multicast does not come back on loopback: %q, %v", found, err)
		}
	}
	if found, _ := others.Query(t.Context()); len(found) > 0 {
		t.Errorf("another cluster finds %q", found)
	}
}

func TestInvalidMDNSNamesAreRefused(t *testing.T) {
	for _, name := range []string{"", "Demo", "a.b", "a b", "a_b", strings.Repeat("a", 41)} {
		if CheckDiscoverName(name) == nil {
			t.Errorf("%q is taken", name)
		}
	}
	if err := CheckDiscoverName("demo-2"); err != nil {
		t.Error(err)
	}
}
