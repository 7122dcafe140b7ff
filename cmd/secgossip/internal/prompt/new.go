package prompt

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
)

// randomPassphraseSize is the number of random bytes in a generated passphrase.
const randomPassphraseSize = 24

// NewSource holds the two flags that select the passphrase for a new key or file. If both are empty, the
// command asks for the passphrase.
type NewSource struct {
	FileFlag     string // name of the flag for File
	File         string
	FileToCreate string
}

// Path returns the passphrase file, or "" if the command must ask.
func (n *NewSource) Path() string { return cmp.Or(n.FileToCreate, n.File) }

// CheckFlags returns a usage error if the flags conflict, or if the new file would be in the home. The home and
// its backups hold the keys that the passphrase protects.
func (n *NewSource) CheckFlags(home homedir.Home) error {
	switch {
	case n.FileToCreate == "":
		return nil
	case n.File != "":
		return fmt.Errorf("%w: use only one of --%s and --create-passphrase-file", session.ErrUsage, n.FileFlag)
	case n.FileToCreate == "-":
		return fmt.Errorf("%w: --create-passphrase-file requires a file name", session.ErrUsage)
	case isInFolder(n.FileToCreate, string(home)):
		return problem.New(
			fmt.Errorf("%w: --create-passphrase-file: %q must not be in the home, where the keys are stored",
				session.ErrUsage, n.FileToCreate),
			"choose a path outside {}", string(home))
	}
	return nil
}

// isInFolder reports whether path is folder or is below it. It does not resolve symbolic links.
func isInFolder(path, folder string) bool {
	path, pathErr := filepath.Abs(path)
	folder, folderErr := filepath.Abs(folder)
	relative, err := filepath.Rel(folder, path)
	return errors.Join(pathErr, folderErr, err) == nil && filepath.IsLocal(relative)
}

// ObtainNewPassphrase creates the passphrase file if the flags request that, and then reads the passphrase.
func (p *Prompter) ObtainNewPassphrase(ctx context.Context, from NewSource, question string) ([]byte, error) {
	if err := p.CreatePassphraseFile(from.FileToCreate); err != nil {
		return nil, err
	}
	return p.readNewPassphrase(ctx, from.Path(), question)
}

// CreatePassphraseFile writes a random passphrase to a new file, unless path is empty. The file is on the disk
// before the passphrase encrypts anything.
//
// An existing file stays unchanged, because it may hold the only passphrase of a key. It is not an error, so that a
// failed or interrupted command can be repeated.
func (p *Prompter) CreatePassphraseFile(path string) error {
	if path == "" {
		return nil
	}
	err := fs.ErrExist
	if _, missing := os.Lstat(path); missing != nil {
		err = writeRandomPassphrase(path)
	}
	switch {
	case errors.Is(err, fs.ErrExist):
		p.Warn(fmt.Sprintf("%s already exists; using the passphrase in it", path))
	case err != nil:
		cause := cmp.Or(errors.Unwrap(err), err) // without the name of the temporary file
		return problem.New(fmt.Errorf("%w: cannot create the passphrase file %q: %w", session.ErrUsage, path, cause),
			"check that the folder exists, is writable and has free space")
	}
	return nil
}

// writeRandomPassphrase creates a complete passphrase file or no file. It returns fs.ErrExist if path exists.
func writeRandomPassphrase(path string) error {
	secret := make([]byte, randomPassphraseSize)
	defer clear(secret)
	rand.Read(secret)
	line := make([]byte, base64.StdEncoding.EncodedLen(len(secret))+1)
	defer clear(line)
	base64.StdEncoding.Encode(line, secret)
	line[len(line)-1] = '\n'

	folder := filepath.Dir(path)
	staged, err := disk.Stage(path, filepath.Join(folder, ".passphrase-"+rand.Text()), line)
	if err == nil {
		err = staged.Create()
	}
	staged.Discard()
	if err != nil {
		return err
	}
	return disk.SyncFolder(folder)
}
