package sandbox

import (
	"testing"

	"golang.org/x/sys/unix"
)

// The memory of an agent holds keys and is unreadable, so root owns the files of its
// children in /proc. Its runs get namespaces all the same, if its user may make them.
func TestNonDumpableAgentCanCreateNamespaces(t *testing.T) {
	needOrdinaryUser(t)
	c := newConfinement(t, Config{Program: script(t, "exit 0")})
	if selfTestLayers(t, c); c.isolation == noIsolation {
		t.Skipf("this user gets no namespaces: %v", c.isolationProblem)
	}
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Prctl(unix.PR_SET_DUMPABLE, 1, 0, 0, 0) }) // Later tests look at themselves.
	c = newConfinement(t, Config{Program: script(t, "exit 0")})
	if selfTestLayers(t, c); c.isolation == noIsolation {
		t.Errorf("it gives none: %v", c.isolationProblem)
	}
}
