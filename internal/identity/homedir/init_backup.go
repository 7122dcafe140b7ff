package homedir

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/host/disk"
)

// WriteFoundingBackup writes a backup with the root key to path. It replaces an existing file only if
// IsFoundingBackup accepts that file. After a crash, path has a whole backup that the next call accepts, or no file.
func (h Home) WriteFoundingBackup(path string, order BackupOptions, now time.Time) error {
	sealed, err := h.Backup(order, now)
	if err != nil {
		return err
	}
	hash, err := h.hashBackup(sealed) // fails if the root key has left the home, so that the backup may lack it
	if err != nil {
		return err
	}
	if err := h.UpdateFounding(func(f *Founding) { f.BackupHashes = append(f.BackupHashes, hash) }); err != nil {
		return err
	}
	// The fixed temporary name of disk.Write could belong to another backup of the user.
	temporary := path + ".tmp-" + rand.Text()
	if err := WriteBackup(temporary, sealed); err != nil {
		return err
	}
	defer os.Remove(temporary)
	if _, err := os.Lstat(path); err == nil && !h.IsFoundingBackup(path) {
		return fmt.Errorf("%s: %w", path, os.ErrExist)
	}
	if err := os.Rename(temporary, path); err != nil {
		return err
	}
	return disk.SyncFolder(filepath.Dir(path))
}

// IsFoundingBackup reports whether the unfinished founding has written the file at path, and whether the home still
// has the root key that this file contains.
func (h Home) IsFoundingBackup(path string) bool {
	sealed, err := disk.ReadUntrusted(path)
	if err != nil {
		return false
	}
	hash, err := h.hashBackup(sealed)
	return err == nil && slices.Contains(h.ReadFounding().BackupHashes, hash)
}

// hashBackup returns the SHA-256 of the home's encrypted root key and a backup. So the hash of an earlier backup no
// longer matches after the root key was replaced.
func (h Home) hashBackup(sealed []byte) (string, error) {
	if !h.HasRoot() {
		return "", h.Root().missingRootError()
	}
	rootKey, err := os.ReadFile(h.filePath(fileRootKey))
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%x", sha256.Sum256(slices.Concat(rootKey, sealed))), nil
}
