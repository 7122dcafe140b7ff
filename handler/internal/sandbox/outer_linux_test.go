package sandbox

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// A real agent is not dumpable, because its memory holds keys. Root then owns the /proc files of its
// children. Runs must still get namespaces if the agent's user may create them.
func TestNonDumpableAgentCanCreateNamespaces(t *testing.T) {
	needOrdinaryUser(t)
	c := newConfinement(t, Config{Program: script(t, "exit 0")})
	selfTestLayers(t, c)
	if c.isolation == noIsolation {
		missing.Skipf(t, "this user gets no namespaces: %v", c.isolationProblem)
	}
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Prctl(unix.PR_SET_DUMPABLE, 1, 0, 0, 0) }) // later tests read their own /proc files
	c = newConfinement(t, Config{Program: script(t, "exit 0")})
	selfTestLayers(t, c)
	if c.isolation == noIsolation {
		t.Errorf("it gives none: %v", c.isolationProblem)
	}
}
