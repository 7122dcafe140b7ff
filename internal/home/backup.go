package home

import (
	"archive/tar"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/disk"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

// A backup is a binary age file, sealed with a passphrase, that holds a tar archive: first
// backup.json, then the files of the home with what else Restore needs, in the places that they
// have in a home with its own state. So `age --decrypt` and `tar` open it too.
const (
	fileManifest       = "backup.json"
	fileRestoredUnlock = "unlock.restored" // what opens the files in node/, if that is not node/unlock.key
	backupFormat       = 1
)

// manifest says what a backup is of.
type manifest struct {
	Format  int       `json:"format"`
	Cluster string    `json:"cluster"`
	Made    time.Time `json:"made"`
}

// BackupOrder asks for a backup.
type BackupOrder struct {
	Passphrase []byte // as it was typed or read from a file. Where the root is, it must be the root's
	WorkFactor int    // of the passphrase; 0 for the default
	Unlock     Unlock // opens the files of this home
	StateDir   StateDir
}

// Backup returns one sealed file from which Restore makes this home again, on another host too. The
// agent may run meanwhile.
func (h Home) Backup(order BackupOrder, now time.Time) ([]byte, error) {
	trust, err := h.loadTrust()
	if err != nil {
		return nil, err
	}
	locker, err := h.backupLocker(trust, order)
	if err != nil {
		return nil, err
	}
	defer locker.Destroy()
	a := newArchive()
	defer func() { clear(a.out.Bytes()) }()
	about, err := json.Marshal(manifest{backupFormat, string(trust.ClusterName()), now.UTC().Truncate(time.Second)})
	if err != nil {
		return nil, err
	}
	a.add(fileManifest, 0o600, about)
	bundle, err := h.readBundle()
	if err != nil {
		return nil, err
	}
	a.add(fileBundle, 0o644, mergeStateBundle(bundle, cmp.Or(order.StateDir, h.Inside()))) // the state directory is not in the backup
	skip := func(name string) bool { return slices.Contains(notBackedUp, name) || strings.Contains(name, ".tmp-") }
	a.addFolder(h.filePath, "", skip)
	if h.isResealInterrupted() {
		a.addFolder(h.filePath, "node", skip)
	}
	if homeFileExists(h.filePath("node")) {
		if err := h.backUpNode(a, order); err != nil {
			return nil, err
		}
	}
	plain, err := a.close()
	if err != nil {
		return nil, err
	}
	return locker.SealArchive(plain)
}

// notBackedUp are the files of a home that are added in another way, or not at all.
var notBackedUp = []string{
	dirState, dirRunner, nodeNew, nodeOld, fileManifest, fileRestoredUnlock, fileNodeCert, fileNodeCred, fileKeyring, fileKeyringPrevious,
	fileBundle, disk.ListName, path.Join("client", disk.ListName),
}

// backupLocker seals with the passphrase of the backup. Where the root is, that is the root's: one
// passphrase then brings everything back, and a wrong one is noticed now.
func (h Home) backupLocker(trust *pki.Trust, order BackupOrder) (*keyring.Locker, error) {
	if !h.HasRoot() {
		if err := keyring.CheckNewPassphrase(order.Passphrase); err != nil {
			return nil, err
		}
	}
	locker, err := keyring.PassphraseTextLocker(order.Passphrase, order.WorkFactor)
	if err != nil || !h.HasRoot() {
		return locker, err
	}
	root, err := h.openRoot(trust, locker)
	switch {
	case err == nil:
		root.Signer().(*keyring.SigningKey).Destroy()
	case errors.Is(err, pki.ErrRootReplaced) && !h.HasNextRoot(): // on another host, whose backup has the new one
	default:
		locker.Destroy()
		return nil, err
	}
	return locker, nil
}

// backUpNode adds what the agent writes, from where that is, and what opens the files in node/.
func (h Home) backUpNode(a *archive, order BackupOrder) error {
	dir := order.StateDir
	files, err := h.ReadFiles(dir)
	if err != nil {
		return err
	}
	a.add(fileNodeCert, 0o644, files.Certificate)
	a.add(fileNodeCred, 0o644, files.Credential)
	o, err := h.unlockKeys(order.Unlock)
	if err != nil {
		return err
	}
	defer o.Destroy()
	signing, err := keyring.LoadSigningKey(h.filePath(fileSigningKey), o.Locker)
	if err != nil {
		return h.explainSealed(o, fileSigningKey, err)
	}
	signing.Destroy()
	if !o.isMachineKey {
		a.addFile(o.path, fileRestoredUnlock)
	}
	trust, err := h.parseBundle(files.Bundle)
	if err != nil {
		return err
	}
	ring, from, err := h.currentKeyring(dir, o, trust)
	if err != nil {
		return err
	}
	ring.Keyring().Destroy()
	a.addFile(from.statePath(fileKeyring), fileKeyring)
	for _, name := range secgossip.BackedUp() {
		a.addFile(filepath.Join(dir.State(), name), path.Join(dirState, name))
	}
	if issued := filepath.Join(dir.Runner(), dirIssued); homeFileExists(issued) {
		at := func(name string) string { return filepath.Join(dir.Runner(), strings.TrimPrefix(name, dirRunner)) }
		a.addFolder(at, path.Join(dirRunner, dirIssued), func(string) bool { return false })
	}
	return nil
}

// archive is a tar archive that grows in memory. Its first error stays.
type archive struct {
	out         bytes.Buffer
	tar         *tar.Writer
	largestPath string // the path of the longest file, and its size
	largestSize int64
	err         error
}

func newArchive() *archive {
	a := new(archive)
	a.tar = tar.NewWriter(&a.out)
	return a
}

func (a *archive) add(name string, mode fs.FileMode, content []byte) {
	a.header(&tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: int64(mode.Perm()), Size: int64(len(content))})
	if a.err == nil {
		_, a.err = a.tar.Write(content)
	}
}

func (a *archive) header(header *tar.Header) {
	if a.err == nil {
		a.err = a.tar.WriteHeader(header)
	}
}

// addFile adds the file at path, if there is one.
func (a *archive) addFile(path, name string) {
	if a.err != nil {
		return
	}
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err == nil && info.Size() > a.largestSize {
		a.largestPath, a.largestSize = path, info.Size()
	}
	if err == nil && info.Size()+int64(a.out.Len()) > keyring.MaxArchive {
		err = &Problem{
			Err:  fmt.Errorf("there is more to back up than %d MiB; %s alone has %d", keyring.MaxArchive>>20, a.largestPath, a.largestSize>>20),
			Next: "move elsewhere what is no part of the home",
		}
	}
	var content []byte
	if err == nil {
		content, err = os.ReadFile(path)
	}
	if err != nil {
		a.err = err
		return
	}
	a.add(name, info.Mode(), content)
	clear(content)
}

// addFolder adds what is in a folder, but for what skip names. at returns where a file or folder lies. Links are
// followed to files, and at the top to folders: a volume of Kubernetes consists of such.
func (a *archive) addFolder(at func(name string) string, name string, skip func(name string) bool) {
	info, err := os.Stat(at(name))
	if err == nil {
		a.header(&tar.Header{Typeflag: tar.TypeDir, Name: path.Join(".", name) + "/", Mode: int64(info.Mode().Perm())})
	}
	entries, readErr := os.ReadDir(at(name))
	if err = errors.Join(err, readErr); err != nil && a.err == nil {
		a.err = err
	}
	seen := make(map[string]bool)
	for _, entry := range entries {
		// New content of a file counts only where at returns it.
		base := strings.TrimSuffix(entry.Name(), disk.StagedSuffix)
		below := path.Join(name, base)
		if a.err != nil || seen[base] || skip(below) || strings.HasPrefix(base, "..") {
			continue
		}
		seen[base] = true
		info, err := os.Stat(at(below))
		switch {
		case errors.Is(err, fs.ErrNotExist): // replaced meanwhile, or a link that leads nowhere
		case err != nil:
			a.err = err
		case info.IsDir() && (entry.IsDir() || name == ""):
			a.addFolder(at, below, skip)
		case info.Mode().IsRegular():
			a.addFile(at(below), below)
		}
	}
}

func (a *archive) close() ([]byte, error) {
	if a.err == nil {
		a.err = a.tar.Close()
	}
	return a.out.Bytes(), a.err
}

// WriteBackup writes a backup to a new file, whole or not at all.
func WriteBackup(path string, sealed []byte) error { return writeSecret(path, sealed) }

// writeSecret writes a new file that an operator has named.
func writeSecret(path string, content []byte) error {
	if err := disk.WriteNew(path, content, 0o600); err != nil {
		return err
	}
	return disk.SyncFolder(filepath.Dir(path))
}
