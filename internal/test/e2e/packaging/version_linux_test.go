package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestVersionHasTheTimeOfTheCommitUntilTheRelease(t *testing.T) {
	makefile, err := filepath.Abs("../../../../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	folder := t.TempDir()
	versionAfter := func(script string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", script+"\nmake -s -f \"$0\" version", makefile)
		cmd.Dir, cmd.Env = folder, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + folder, "TZ=JST-9"}
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v", script, err)
		}
		return strings.TrimSpace(string(out))
	}
	archive := versionAfter("")
	release, _ := strings.CutSuffix(archive, "-dev")
	if !regexp.MustCompile(`^\d+\.\d+\.\d+-dev$`).MatchString(archive) {
		t.Fatalf("got the version %q without git, want one like 1.2.3-dev", archive)
	}
	const commit = " git -c user.name=test -c user.email=test@example.org commit -q --allow-empty -m test"
	for _, step := range []struct{ script, want string }{
		{"git init -q; GIT_COMMITTER_DATE=2026-12-21T10:00:00+0200" + commit, release + "-dev.20261221080000"},
		{"GIT_COMMITTER_DATE=2026-12-21T04:00:00-0500" + commit, release + "-dev.20261221090000"},
		{"git tag v" + release, release},
	} {
		if got := versionAfter(step.script); got != step.want {
			t.Errorf("after %q: got the version %q, want %q", step.script, got, step.want)
		}
	}
}
