package manual

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// folder is a temporary folder in which a recipe runs in plain bash, without an agent. It is also the recipe's $HOME.
type folder struct {
	t    *testing.T
	path string
}

// newFolder skips the test if the machine lacks one of the programs.
func newFolder(t *testing.T, programs ...string) folder {
	t.Helper()
	for _, program := range append(programs, "bash") {
		if _, err := exec.LookPath(program); err != nil {
			missing.Skipf(t, "%v", err)
		}
	}
	return folder{t, t.TempDir()}
}

// runScript runs a script with the shell options of an action, and returns its output.
func (f folder) runScript(script string) (string, error) {
	ctx, cancel := context.WithTimeout(f.t.Context(), 2*time.Minute)
	defer cancel()
	bash := exec.CommandContext(ctx, "bash", "-ec", script)
	bash.Dir = f.path
	bash.Env = []string{
		"HOME=" + f.path, "PATH=" + f.path + "/bin:" + os.Getenv("PATH") + ":/usr/sbin:/sbin",
		"GIT_CONFIG_NOSYSTEM=1", "APT_CONFIG=" + f.path + "/apt.conf",
	}
	bash.WaitDelay = time.Second
	out, err := bash.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (f folder) mustRun(script string) string {
	f.t.Helper()
	out, err := f.runScript(script)
	if err != nil {
		f.t.Fatalf("%s: %v: %s", script, err, out)
	}
	return out
}

// expectOutput checks that a script succeeds and prints want. Any run of white space counts as one space.
func (f folder) expectOutput(script, want string) {
	f.t.Helper()
	if got := strings.Join(strings.Fields(f.mustRun(script)), " "); got != want {
		f.t.Errorf("%s: got %q, want %q", script, got, want)
	}
}

// expectFailure checks that a script fails, and that its output contains reason.
func (f folder) expectFailure(script, reason string) {
	f.t.Helper()
	if out, err := f.runScript(script); err == nil || !strings.Contains(out, reason) {
		f.t.Errorf("%s: got %v and %q, want a failure with %q", script, err, out, reason)
	}
}

// addProgram saves a script as a program, which hides any installed program of that name.
func (f folder) addProgram(name, script string) {
	f.t.Helper()
	if err := os.WriteFile(filepath.Join(f.path, ".script"), []byte(script), 0o600); err != nil {
		f.t.Fatal(err)
	}
	// A child of a parallel test could inherit a file that this process writes, and so cause ETXTBSY.
	f.mustRun(`mkdir -p bin; echo "#!$BASH -e" | cat - .script > bin/` + name + "; chmod +x bin/" + name)
}

// readRunBlock returns the command of an action in a settings file.
func readRunBlock(t *testing.T, file, name string) string {
	t.Helper()
	block := regexp.MustCompile(`(?m)^  ` + name + `:\n(?:    .*\n)*?    run: \|\n((?:      .*\n)+)`)
	match := block.FindStringSubmatch(readPage(t, file))
	if match == nil {
		t.Fatalf("%s has no action %s", file, name)
	}
	return match[1]
}

// redirect replaces a path or an address in a recipe. It stops the test if the recipe lacks that text, because the
// recipe would then work outside the test's folder.
func redirect(t *testing.T, recipe, from, to string) string {
	t.Helper()
	if !strings.Contains(recipe, from) {
		t.Fatalf("got the recipe %q, want %s in it", recipe, from)
	}
	return strings.ReplaceAll(recipe, from, to)
}
