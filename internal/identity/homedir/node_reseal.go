package homedir

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/keyring"
)

// Reseal decrypts the node's secret files with oldSecret and encrypts them with newSecret. It returns a
// description of the new secret. If newSecret is the zero value, Reseal creates a new machine key
// (node/unlock.key). It fails if an agent is running.
//
// Only the current version of the keyring, from dir, is kept. The old encrypted files and the old machine key
// are removed, but the file system may retain their blocks.
func (nd NodeDir) Reseal(dir StateDir, oldSecret, newSecret Unlock) (with string, err error) {
	lock, err := nd.home.Lock()
	if errors.Is(err, fs.ErrNotExist) {
		return "", nd.home.missingFileError(fileNodeCert)
	}
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if err := errors.Join(nd.home.Recover(dir), nd.home.Sweep(dir)); err != nil {
		return "", err
	}
	if _, err := os.Stat(nd.home.filePath(fileNodeCert)); err != nil {
		return "", nd.home.explainFileError(fileNodeCert, err)
	}
	if err := checkOwner(nd.home.filePath("node")); err != nil {
		return "", problem.New(err, "run the command as the folder's owner, so that the agent can read the new files")
	}
	if nd.isInNodeFolder(newSecret.PassphraseFile) || nd.isInNodeFolder(newSecret.IdentityFile) {
		return "", problem.New(errors.New("the new unlock secret is in node/, with the files that it protects"),
			"move it elsewhere, ideally to other storage; otherwise a copy of this folder would include its own secret")
	}
	o, err := nd.unlockKeys(oldSecret)
	if err != nil {
		return "", err
	}
	defer o.Destroy()
	opener, locker, err := nd.newLocker(newSecret)
	if err != nil {
		return "", err
	}
	defer locker.Destroy()
	defer clear(opener.Content)
	err = nd.home.replaceFiles(func() ([]disk.File, error) {
		files, err := nd.reencryptFiles(dir, o, locker)
		return append(files, opener), err
	})
	if err == nil && dir != nd.home.DefaultStateDir() {
		// Even if this fails, the next agent falls back to the new keyring in the home.
		err = dir.removeKeyring()
	}
	return locker.String(), err
}

// isInNodeFolder reports whether file is directly in node/, even if the path of its folder uses symbolic links.
func (nd NodeDir) isInNodeFolder(file string) bool {
	return file != "" && disk.IsSameFile(filepath.Dir(file), nd.home.filePath("node"))
}

// newLocker returns the locker for the new encryption, and the change to node/unlock.key. That file gets a
// new machine key, or is removed if newSecret names another file.
func (nd NodeDir) newLocker(newSecret Unlock) (opener disk.File, locker *keyring.Locker, err error) {
	opener.Name = fileUnlock
	if newSecret.Set() {
		o, err := nd.unlockKeys(newSecret)
		return opener, o.Locker, err
	}
	if err := keyring.RemoveTemporary(nd.home.filePath(fileUnlock)); err != nil { // left by a killed reseal
		return opener, nil, err
	}
	temporary := nd.home.filePath(fileUnlock) + ".tmp-reseal"
	if locker, err = keyring.NewMachineLocker(temporary); err != nil {
		return opener, nil, err
	}
	opener.Content, err = os.ReadFile(temporary)
	if err = errors.Join(err, os.Remove(temporary)); err != nil {
		locker.Destroy()
	}
	return opener, locker, err
}

// reencryptFiles returns the secret files of node/, decrypted with o and encrypted with locker.
func (nd NodeDir) reencryptFiles(dir StateDir, o unlocker, locker *keyring.Locker) (files []disk.File, err error) {
	add := func(path string, names ...string) error {
		sealed, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		plain, err := o.Open(bytes.NewReader(sealed))
		if err != nil {
			return fmt.Errorf("%q: %w", path, err)
		}
		defer plain.Destroy()
		var reencrypted bytes.Buffer
		if err := locker.Seal(&reencrypted, plain.Bytes()); err != nil {
			return err
		}
		for _, name := range names {
			files = append(files, disk.File{Name: name, Content: reencrypted.Bytes()})
		}
		return nil
	}
	for _, name := range []string{fileSigningKey, fileAgreementKey, fileIssuerKey} {
		if name == fileIssuerKey && !nd.home.HasIssuer() {
			continue
		}
		err := keyring.CheckSecretFile(nd.home.filePath(name))
		if err == nil {
			err = add(nd.home.filePath(name), name)
		}
		if err != nil {
			return nil, nd.explainDecryptionError(o, name, err)
		}
	}
	trust, err := nd.home.loadTrust()
	if err != nil {
		return nil, err
	}
	ring, from, err := nd.currentKeyring(dir, o, trust)
	if err != nil {
		return nil, err
	}
	ring.Keyring().Destroy()
	// Write the readable version, which may be the previous one, to both keyring files.
	path := from.statePath(fileKeyring)
	if ring.Recovered() {
		path = from.statePath(fileKeyringPrevious)
	}
	return files, add(path, fileKeyring, fileKeyringPrevious)
}
