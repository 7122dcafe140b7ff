package via

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
)

func TestResetDeletesNothingAndLeavesTheRootKey(t *testing.T) {
	const setUp = "systemctl() { :; }; mkdir -p etc/secgossip/ca var/lib/secgossip; touch var/lib/secgossip/state; "
	reset := strings.ReplaceAll(resetCommand()[0].Text, " /", " ./")
	for file, want := range map[string]string{
		"key":             "etc/secgossip.removed/key\nvar/lib/secgossip.removed/state\n",
		"ca/root.key.age": "etc/secgossip/ca/root.key.age\nvar/lib/secgossip/state\n",
	} {
		sh := exec.Command("sh", "-c", setUp+"touch etc/secgossip/"+file+"; "+reset+"; find etc var -type f")
		sh.Dir = t.TempDir()
		if got, err := sh.CombinedOutput(); err != nil || string(got) != want {
			t.Errorf("%s: got the files %q and %v, want %q", file, got, err, want)
		}
	}
}

func TestExpiredHostIsResetOnlyAfterTheHarmlessSteps(t *testing.T) {
	got := problem.FixOf(Laptop{}.NewExpiredError(&pki.Credential{Name: "web-2"})).String()
	want := regexp.MustCompile(`clock.*--role keeper.*mv -T.*Once the host works again, delete /etc/secgossip\.removed`)
	if !want.MatchString(got) {
		t.Errorf("got %q, want a match for %s", got, want)
	}
}
