package homedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
)

// unlockFile writes text to a secret file outside any home, and returns its path.
func unlockFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "unlock")
	if err := os.WriteFile(path, []byte(text+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// setSystemdCredential provides the content of path as the systemd credential.
func setSystemdCredential(t *testing.T, path string) {
	t.Helper()
	folder := t.TempDir()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(folder, credentialName), content, 0o400); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CREDENTIALS_DIRECTORY", folder)
}

// classicIdentity is an X25519 identity from age-keygen that is used only in these tests.
const classicIdentity = "AGE-SECRET-KEY-1DR3SG3E3LE9QKMFWATUD5TUGS9QGQW0YL7LNTFYL5H9D3KCW457SW69PY6"

// unlockMethods returns one Unlock for each kind of secret.
func unlockMethods(t *testing.T) map[string]Unlock {
	t.Helper()
	hybrid := filepath.Join(t.TempDir(), "unlock")
	l, err := keyring.NewMachineLocker(hybrid)
	if err != nil {
		t.Fatal(err)
	}
	l.Destroy()
	return map[string]Unlock{
		"machine":      {},
		"passphrase":   {PassphraseFile: unlockFile(t, passphrase)},
		"classic":      {IdentityFile: unlockFile(t, "# somebody's\n"+classicIdentity)},
		"post-quantum": {IdentityFile: hybrid},
	}
}

func loadBy(h Home, u Unlock) error {
	n, err := h.Node().Load(u, time.Now())
	if err == nil {
		n.Destroy()
	}
	return err
}

func reseal(t *testing.T, h Home, from, to Unlock) {
	t.Helper()
	if _, err := h.Node().Reseal(h.DefaultStateDir(), from, to); err != nil {
		t.Fatal(err)
	}
}

// A node unlocks with its own secret, from a setting or from systemd, and with no other secret. That still
// holds after the keyring is saved again.
func TestNodeUnlocksOnlyWithItsOwnSecret(t *testing.T) {
	skipIfShort(t)
	all := unlockMethods(t)
	for name, to := range all {
		h := copyOf(t, homes(t).node)
		reseal(t, h, Unlock{}, to)
		n, err := h.Node().Load(to, time.Now())
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if err := n.Keyring.Save(); err != nil {
			t.Errorf("%s: saving the keyring while the node runs: %v", name, err)
		}
		n.Destroy()
		for other, u := range all {
			if err := loadBy(h, u); (err == nil) != (other == name) {
				t.Errorf("sealed with %s, opened with %s: got %v", name, other, err)
			}
		}
		if to.Set() == homeFileExists(h.filePath(fileUnlock)) {
			t.Errorf("%s: a machine key is there: %v", name, !to.Set())
		}
		if !to.Set() {
			continue
		}
		setSystemdCredential(t, to.PassphraseFile+to.IdentityFile)
		if err := loadBy(h, Unlock{}); err != nil {
			t.Errorf("%s, handed over by the service manager: %v", name, err)
		}
		t.Setenv("CREDENTIALS_DIRECTORY", t.TempDir()) // a service with other credentials
		if err := loadBy(h, Unlock{}); err == nil {
			t.Errorf("%s: opened with nothing", name)
		}
	}
}

func TestSettingComesBeforeTheCredential(t *testing.T) {
	h, to := copyOf(t, homes(t).node), unlockMethods(t)["classic"]
	reseal(t, h, Unlock{}, to)
	setSystemdCredential(t, unlockFile(t, "another passphrase altogether"))
	if err := loadBy(h, to); err != nil {
		t.Error(err)
	}
	err := loadBy(h, Unlock{})
	wantHint(t, err, keyring.ErrWrongKey, "--unlock-passphrase-file")
	if err != nil && !strings.Contains(err.Error(), credentialName) {
		t.Errorf("%v: it does not name what was tried", err)
	}
}

func TestWrongUnlockErrorNamesFileAndSetting(t *testing.T) {
	all, h := unlockMethods(t), copyOf(t, homes(t).node)
	for name, want := range map[string]string{"passphrase": unlockPassphrase, "classic": unlockIdentity} {
		u := all[name]
		err := loadBy(h, u)
		wantHint(t, err, keyring.ErrWrongKey, "keys reseal")
		for _, part := range []string{h.filePath(fileSigningKey), u.PassphraseFile + u.IdentityFile, want} {
			if err != nil && !strings.Contains(err.Error(), part) {
				t.Errorf("%s: %v: it does not name %s", name, err, part)
			}
		}
	}
	reseal(t, h, Unlock{}, all["classic"])
	wantHint(t, loadBy(h, Unlock{}), ErrMissing, "--unlock-passphrase-file")
	wantHint(t, loadBy(h, Unlock{PassphraseFile: "nowhere"}), ErrMissing, "specify the secret")
	if err := os.Chmod(all["passphrase"].PassphraseFile, 0o640); err != nil {
		t.Fatal(err)
	}
	if err := loadBy(h, all["passphrase"]); !errors.Is(err, keyring.ErrPermissions) || !strings.Contains(err.Error(), unlockPassphrase) {
		t.Errorf("got %v, want %v and the setting", err, keyring.ErrPermissions)
	}
	for name, u := range map[string]Unlock{
		"both":  {PassphraseFile: "a", IdentityFile: "b"},
		"stdin": {PassphraseFile: "-"},
	} {
		if err := u.Check(); err == nil || loadBy(h, u) == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestUnlockErrorsHaveAFixedOrder(t *testing.T) {
	for range 100 {
		text := Unlock{PassphraseFile: "-", IdentityFile: "-"}.Check().Error()
		if strings.LastIndex(text, unlockPassphrase) > strings.LastIndex(text, unlockIdentity) {
			t.Fatalf("got %q, want %s before %s", text, unlockPassphrase, unlockIdentity)
		}
	}
}

func TestFailedResealChangesNothing(t *testing.T) {
	all := unlockMethods(t)
	for name, test := range map[string]struct {
		prepare  func(h Home) error
		from, to Unlock
		want     error
	}{
		"opened with something else": {nil, all["passphrase"], all["classic"], keyring.ErrWrongKey},
		"no such file":               {nil, Unlock{}, Unlock{PassphraseFile: "nowhere"}, ErrMissing},
		"a short passphrase":         {nil, Unlock{}, Unlock{PassphraseFile: unlockFile(t, "short")}, keyring.ErrPassphrase},
		"both":                       {nil, Unlock{}, Unlock{PassphraseFile: "a", IdentityFile: "b"}, keyring.ErrForeign},
		"damaged keyring": {func(h Home) error { return os.WriteFile(h.filePath(fileKeyring), []byte("x"), 0o600) },
			Unlock{}, all["classic"], keyring.ErrForeign},
		"a client's home":          {func(h Home) error { return os.RemoveAll(h.filePath("node")) }, Unlock{}, all["classic"], ErrMissing},
		"a home that is not there": {func(h Home) error { return os.RemoveAll(string(h)) }, Unlock{}, all["classic"], ErrMissing},
	} {
		h := copyOf(t, homes(t).keeper)
		if test.prepare != nil {
			if err := test.prepare(h); err != nil {
				t.Fatal(err)
			}
		}
		var state map[string]string
		if homeFileExists(string(h)) {
			state = snapshotTree(t, string(h))
		}
		_, err := h.Node().Reseal(h.DefaultStateDir(), test.from, test.to)
		if err == nil || test.want != nil && !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", name, err, test.want)
		}
		if state != nil {
			wantUnchanged(t, string(h), state)
		}
	}
	h := copyOf(t, homes(t).keeper)
	state := snapshotTree(t, string(h))
	if _, err := h.Node().Reseal(h.DefaultStateDir(), Unlock{}, Unlock{IdentityFile: h.filePath(fileUnlock)}); err == nil {
		t.Error("the machine key was taken for a file that stays: nothing would open the node any more")
	}
	wantUnchanged(t, string(h), state)
}

func TestResealFailsWhileAgentRuns(t *testing.T) {
	h := copyOf(t, homes(t).node)
	lock, err := h.Lock()
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	_, err = h.Node().Reseal(h.DefaultStateDir(), Unlock{}, unlockMethods(t)["classic"])
	want := "another agent is already using " + string(h)
	if runtime.GOOS == "linux" {
		want += fmt.Sprintf(": process %d", os.Getpid())
	}
	if err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

// Public files stay unchanged. Secret files are encrypted again and keep mode 0600.
func TestResealReencryptsAllSecretFiles(t *testing.T) {
	h := copyOf(t, homes(t).keeper)
	state := snapshotTree(t, h.filePath("node"))
	reseal(t, h, Unlock{}, unlockMethods(t)["classic"])
	after := snapshotTree(t, h.filePath("node"))
	for name, was := range state {
		is, ok := after[name]
		sealed := strings.HasSuffix(name, ".age")
		switch {
		case name == filepath.Base(fileUnlock):
			if ok {
				t.Errorf("%s is left", name)
			}
		case !ok, (is == was) == sealed:
			t.Errorf("%s: it was sealed anew: %v, want %v", name, is != was, sealed)
		case sealed && !strings.HasPrefix(is, fs.FileMode(0o600).String()):
			t.Errorf("%s is %s", name, is[:10])
		}
	}
	if want := "keyring.age.prev"; !slices.Contains(namesOf(after), want) {
		t.Errorf("got %q, want a previous version too", namesOf(after))
	}
}

func namesOf(tree map[string]string) []string {
	var names []string
	for name := range tree {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// A keeper refuses `keyring: memory`, and its keyring stays unchanged.
func TestKeeperKeepsItsEpochsOnDisk(t *testing.T) {
	h := copyOf(t, homes(t).keeper)
	before := snapshotTree(t, string(h))
	_, err := h.Node().LoadAndConfine(h.DefaultStateDir(), Unlock{}, true, nil, time.Now())
	wantHint(t, err, ErrNotForKeeper, "keyring: memory")
	wantUnchanged(t, string(h), before)
}

func TestNodeInMemoryUsesTheEpochsOfItsHomeOnce(t *testing.T) {
	h, sealed := copyOf(t, homes(t).node), unlockMethods(t)["classic"]
	reseal(t, h, Unlock{}, sealed)
	for start, want := range []int{1, 0, 0} {
		n, err := h.Node().LoadAndConfine(h.DefaultStateDir(), sealed, true, nil, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if got := len(n.Keyring.Keyring().List()); got != want {
			t.Errorf("start %d: got %d epochs, want %d", start+1, got, want)
		}
		n.Destroy()
	}
	n, err := h.Node().Load(sealed, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	defer n.Destroy()
	if got := n.Keyring.Keyring(); len(got.List()) != 0 || got.Knock() == nil {
		t.Errorf("without the setting it starts with %d epochs, want none and the knock secret", len(got.List()))
	}
}

// If the agent fails while it copies the keyring to the state directory, no epoch key may remain in the home.
func TestEpochsInMemoryLeaveTheHomeFirst(t *testing.T) {
	h, dir := copyOf(t, homes(t).node), StateDir(t.TempDir()) // node/ is missing there, so the copy fails
	if _, err := h.Node().LoadAndConfine(dir, Unlock{}, true, nil, time.Now()); err == nil {
		t.Fatal("the keyring was written to a folder that is not there")
	}
	n, err := h.Node().Load(Unlock{}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	defer n.Destroy()
	if held := n.Keyring.Keyring().List(); len(held) != 0 {
		t.Errorf("the home holds %d epochs", len(held))
	}
}

// If two clusters share an unlock secret, a keyring can be decrypted and still belong to the wrong cluster.
func TestKeyringOfAnotherClusterIsRefusedThoughItOpens(t *testing.T) {
	ours, theirs := copyOf(t, homes(t).keeper), copyOf(t, homes(t).foreignHome)
	shared := unlockMethods(t)["classic"]
	reseal(t, ours, Unlock{}, shared)
	reseal(t, theirs, Unlock{}, shared)
	copyFile(t, ours, theirs, fileKeyring)
	wantHint(t, loadBy(ours, shared), pki.ErrForeign, "copy one complete home here")
	// The keyring of another host in the same cluster is valid.
	other := copyOf(t, homes(t).node)
	reseal(t, other, Unlock{}, shared)
	copyFile(t, ours, other, fileKeyring)
	if err := loadBy(ours, shared); err != nil {
		t.Error(err)
	}
}
