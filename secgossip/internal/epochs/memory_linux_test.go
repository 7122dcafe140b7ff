package epochs

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/pki"
)

// lockedMemory returns the amount of memory that this process has locked.
func lockedMemory(t *testing.T) string {
	t.Helper()
	_, rest, _ := strings.Cut(string(must(os.ReadFile("/proc/self/status"))(t)), "VmLck:")
	line, _, _ := strings.Cut(rest, "\n")
	return strings.TrimSpace(line)
}

// A rejected secret must release its locked memory, because the limit on locked memory is small.
func TestRefusedSecretsLeaveNoLockedMemory(t *testing.T) {
	c := newCluster(t, "demo")
	two, other, x := c.epoch(c.keeper("a"), 2, nil), c.epoch(c.keeper("b"), 2, nil), c.node("x")
	file, _ := c.keyring(t.TempDir())
	l := c.epochs(file)
	l.Learn(two.install)
	before := lockedMemory(t)
	for range 3 {
		if err := l.Install(two.SecretRequest, bytes.Clone(other.secret)); err == nil {
			t.Fatal("another secret is taken")
		}
		if _, err := NewClusterKeyring(Founder{pki.Name(x.name), x.credential, x.key}, c.trust(), now); err == nil {
			t.Fatal("a node founds a cluster that is no keeper")
		}
	}
	if after := lockedMemory(t); after != before {
		t.Errorf("locked memory went from %s to %s", before, after)
	}
}
