package homedir

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// The list must agree with a real start: it reports exactly the losses that the check of a start refuses.
func TestMissingFilesAreThoseThatAStartNeeds(t *testing.T) {
	f := homes(t)
	losses := [][]string{{fileKeyring, fileKeyringPrevious}, {fileBundle}}
	entries, err := os.ReadDir(f.keeper.filePath("node"))
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		losses = append(losses, []string{"node/" + entry.Name()})
	}
	for _, lost := range losses {
		h := copyOf(t, f.keeper)
		for _, name := range lost {
			if err := os.RemoveAll(h.filePath(name)); err != nil {
				t.Fatal(err)
			}
		}
		var want, wantOfIssuer []string
		if h.Node().Check("", Unlock{}, false, time.Now()) != nil {
			want = lost[:1]
		}
		if lost[0] == fileIssuerKey || lost[0] == fileIssuerCert {
			wantOfIssuer = lost
		}
		got, gotOfIssuer := h.Node().ListMissingFiles(h.DefaultStateDir(), Unlock{}), h.Node().ListMissingIssuerFiles()
		if !slices.Equal(got, want) || !slices.Equal(gotOfIssuer, wantOfIssuer) {
			t.Errorf("without %q: got %q and %q, want %q and %q", lost, got, gotOfIssuer, want, wantOfIssuer)
		}
	}
}

func TestMachineKeyIsNotMissingIfAnotherSecretIsInUse(t *testing.T) {
	h, credentials := copyOf(t, homes(t).node), t.TempDir()
	if err := os.Rename(h.filePath(fileUnlock), filepath.Join(credentials, credentialName)); err != nil {
		t.Fatal(err)
	}
	unmounted := Unlock{PassphraseFile: filepath.Join(credentials, "unmounted")}
	if got := h.Node().ListMissingFiles(h.DefaultStateDir(), unmounted); len(got) > 0 {
		t.Errorf("with a passphrase: got %q, want no file", got)
	}
	t.Setenv("CREDENTIALS_DIRECTORY", credentials)
	if got := h.Node().ListMissingFiles(h.DefaultStateDir(), Unlock{}); len(got) > 0 {
		t.Errorf("with a credential of systemd: got %q, want no file", got)
	}
}

func TestNoFileIsMissingDuringARenewalOrAReseal(t *testing.T) {
	h := copyOf(t, homes(t).keeper)
	node, dir := h.Node(), h.DefaultStateDir()
	files, err := node.readFiles()
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range 5 {
			if err := node.StoreRenewal(dir, files, time.Now()); err != nil {
				t.Error(err)
			}
			if _, err := node.Reseal(dir, Unlock{}, Unlock{}); err != nil {
				t.Error(err)
			}
		}
	}()
	var missing []string
	for {
		select {
		case <-done:
			if len(missing) > 0 {
				t.Errorf("got %q, want no missing file", slices.Compact(missing))
			}
			return
		default:
			missing = slices.Concat(missing, node.ListMissingFiles(dir, Unlock{}), node.ListMissingIssuerFiles())
		}
	}
}
