package secgossip

import (
	"os"
	"regexp"
	"strconv"
	"testing"
	"testing/synctest"
)

// readLockedKiB returns the amount of memory that this process has locked.
func readLockedKiB(t *testing.T) int {
	status := must(os.ReadFile("/proc/self/status"))(t)
	return must(strconv.Atoi(string(regexp.MustCompile(`VmLck:\s*(\d+)`).FindSubmatch(status)[1])))(t)
}

// An ordinary user can lock 8 MiB, which all tests of this package share.
func TestClosedClusterKeepsNoMemoryLocked(t *testing.T) {
	before := readLockedKiB(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "demo")
		defer c.close()
		c.startThree()
		c.client("alice", "event:*")
	})
	if kept := readLockedKiB(t) - before; kept > 0 {
		t.Errorf("a closed cluster keeps %d KiB locked, want none", kept)
	}
}
