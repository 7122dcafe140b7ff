package homedir

import (
	"bytes"
	"errors"
	"io"
	"math"

	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
)

// IsWrongPassphrase reports whether the root key of this home fails to open only because of the passphrase.
func (r RootDir) IsWrongPassphrase(passphrase []byte) bool {
	ask := func() ([]byte, error) { return bytes.Clone(passphrase), nil }
	return isPassphraseError(r.Use(ask, func(*pki.Authority) error { return nil }))
}

// IsWrongBackupPassphrase is like RootDir.IsWrongPassphrase for a backup. It does not move the offset of a file, and
// returns false for a pipe.
func IsWrongBackupPassphrase(backup io.ReaderAt, passphrase []byte) bool {
	source := io.NewSectionReader(backup, 0, math.MaxInt64)
	_, files, err := openBackup(RestoreOptions{Source: source, Passphrase: passphrase})
	wipeEntries(files)
	return isPassphraseError(err)
}

func isPassphraseError(err error) bool {
	return errors.Is(err, keyring.ErrWrongKey) || errors.Is(err, keyring.ErrPassphrase)
}
