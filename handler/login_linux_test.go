package handler

import (
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// loginVariable is set in the test process that has its own /etc/passwd and /etc/group.
const loginVariable = "TEST_LOGIN"

// withOwnAccounts reports whether the calling test has the user deploy, a member of the groups docker and root. If not,
// it repeats the test in a mount namespace that has these accounts.
func withOwnAccounts(t *testing.T) bool {
	t.Helper()
	if os.Getenv(loginVariable) != "" {
		return true
	}
	needRoot(t)
	dir := folder(t)
	write(t, filepath.Join(dir, "passwd"), "root:x:0:0::/root:/bin/sh\ndeploy:x:54321:54321::"+dir+":/bin/sh\n", 0o644)
	write(t, filepath.Join(dir, "group"), "root:x:0:deploy\ndeploy:x:54321:\ndocker:x:54322:deploy\n", 0o644)
	const line = `mount --bind "$1/passwd" /etc/passwd && mount --bind "$1/group" /etc/group || exit 77; exec "$2" -test.run "^$3\$"`
	cmd := exec.Command("sh", "-c", line, "sh", dir, os.Args[0], t.Name())
	cmd.Env = append(os.Environ(), loginVariable+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	out, err := cmd.CombinedOutput()
	switch {
	case cmd.ProcessState == nil || cmd.ProcessState.ExitCode() == 77:
		missing.SkipPrivilegedf(t, "needs a mount namespace: %v: %s", err, out)
	case err != nil:
		t.Errorf("%v: %s", err, out)
	}
	return false
}

func TestGroupsOfTheUserNeedTheirSetting(t *testing.T) {
	if !withOwnAccounts(t) {
		return
	}
	file := write(t, filepath.Join(folder(t), "file"), "content\n", 0o640)
	if err := os.Chown(file, 0, 54322); err != nil {
		t.Fatal(err)
	}
	program, event := script(t, "id -G; cat "+file), Event{Kind: KindUser, Name: "x"}
	got := runOnce(t, program, Settings{User: "deploy"}, event)
	const note = "its user's groups (\"docker\"); if it needs one of them, set `groups: yes`"
	if got.Stdout.String() != "54321\n" || !strings.Contains(strings.Join(got.Notes, "\n"), note) {
		t.Errorf("without the setting: got %q and the notes %q, want only the primary group and %q", got.Stdout, got.Notes, note)
	}
	got = runOnce(t, program, Settings{User: "deploy", Groups: true}, event)
	if want := "54321 54322\ncontent\n"; got.Stdout.String() != want {
		t.Errorf("with the setting: got %q (%v, %s), want %q", got.Stdout, got.Err, got.Stderr, want)
	}
}

func TestHomeOfTheUserIsReadOnly(t *testing.T) {
	if !withOwnAccounts(t) {
		return
	}
	deploy, err := user.Lookup("deploy")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(write(t, filepath.Join(deploy.HomeDir, "token"), "secret\n", 0o600), 54321, 54321); err != nil {
		t.Fatal(err)
	}
	program := script(t, `echo changed >~/token; cat ~/token; echo "$USER"; touch "$TMPDIR/a" "$XDG_CACHE_HOME/b"`)
	got := runOnce(t, program, Settings{User: "deploy", Home: true, Readable: []string{"/usr"}}, Event{Kind: KindUser, Name: "x"})
	if want := "secret\ndeploy\n"; got.Stdout.String() != want || !got.Done() {
		t.Errorf("got %q and exit code %d (%v, %s), want %q and 0", got.Stdout, got.ExitCode, got.Err, got.Stderr, want)
	}
}
