package lab

import (
	"errors"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"testing"

	"github.com/secgossip/secgossip/internal/test/missing"
)

func TestAgentStartsWithTheMemlockLimitThatItsErrorNames(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	l, n := newAgent(t)
	var user []string
	if os.Geteuid() == 0 { // the limit does not apply to root
		const nobody = "65534"
		if _, err := exec.LookPath("setpriv"); err != nil {
			missing.Skipf(t, "%v", err)
		}
		program, err := os.ReadFile(l.Bin)
		if err == nil {
			l.Bin = l.PathOf("secgossip")
			err = errors.Join(os.WriteFile(l.Bin, program, 0o755), os.Chmod(l.Bin, 0o755))
		}
		if err != nil {
			t.Fatal(err)
		}
		if output, err := exec.CommandContext(t.Context(), "chown", "-R", nobody, l.PathOf(n.Name)).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, output)
		}
		user = []string{"setpriv", "--reuid=" + nobody, "--clear-groups"}
	}
	limit := "64"
	for range 2 {
		n.Prefix = slices.Concat(user, inShell("ulimit -l "+limit))
		if l.Start(t.Context(), n) == nil {
			return
		}
		log, err := os.ReadFile(l.Log(n.Name))
		if err != nil {
			t.Fatal(err)
		}
		wanted := regexp.MustCompile(`ulimit -l (\d+)`).FindSubmatch(log)
		if wanted == nil {
			t.Fatalf("with %s KiB of locked memory the agent ends, and names no limit:\n%s", limit, log)
		}
		limit = string(wanted[1])
	}
	t.Errorf("the agent does not start with the %s KiB that it has asked for", limit)
}
