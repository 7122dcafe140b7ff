package keyring

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// Errors that callers can test with errors.Is. The wrapping error names the file, the cause and, if possible,
// the fix. It never includes the content of the file.
var (
	// ErrDestroyed is returned if a handle was destroyed or never initialized.
	ErrDestroyed = errors.New("secret was destroyed")
	// ErrLockedMemory is returned if the operating system refuses to lock more memory for this process.
	ErrLockedMemory = errors.New("no more memory can be locked")
	// ErrSize is returned if a secret, key, statement or plaintext has an invalid size.
	ErrSize = errors.New("size is not allowed")

	// ErrKnown is returned if the keyring already has this epoch with the same secret. That is normal if
	// epochs are fetched from several peers.
	ErrKnown = errors.New("epoch is already held")
	// ErrConflict is returned if the keyring has a different secret under the same epoch number.
	ErrConflict = errors.New("epoch number is taken by another secret")
	// ErrFull is returned if the keyring already has MaxEpochs epochs.
	ErrFull = errors.New("keyring is full")
	// ErrUnknownEpoch is returned if the keyring does not have the epoch.
	ErrUnknownEpoch = errors.New("epoch is not held")
	// ErrPrimary is returned for an attempt to remove the primary epoch.
	ErrPrimary = errors.New("epoch is the primary")
	// ErrInvalidEpoch is returned if an epoch has the number 0, no secret, the secret of another epoch, or a
	// time out of range.
	ErrInvalidEpoch = errors.New("epoch is malformed")

	// ErrWrongKey is returned if the passphrase, machine key or age identity does not decrypt the file.
	ErrWrongKey = errors.New("wrong unlock key, or its header is damaged")
	// ErrDamaged is returned if a file is truncated or altered.
	ErrDamaged = errors.New("damaged")
	// ErrForeign is returned if a file is intact, but has another type of content than expected.
	ErrForeign = errors.New("unexpected content")
	// ErrNewer is returned if a file has the format of a newer version.
	ErrNewer = errors.New("made by a newer version")
	// ErrTooLarge is returned if a file exceeds the size limit.
	ErrTooLarge = errors.New("too large")
	// ErrPermissions is returned if the type, owner or mode of a secret file is unsafe. See CheckSecretFile.
	ErrPermissions = errors.New("unsafe file")
	// ErrExists is returned if a file to create already exists. Secrets are never overwritten.
	ErrExists = errors.New("already exists, and is never overwritten")
	// ErrPassphrase is returned if a passphrase is too short or malformed, or its work factor is out of range.
	ErrPassphrase = errors.New("passphrase is not acceptable")
)

// withPath prefixes err with the quoted path. It strips the path from an operating system error, because that
// path is unquoted and may name a temporary file.
func withPath(path string, err error) error {
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		err = pathErr.Err
	} else if linkErr, ok := errors.AsType[*os.LinkError](err); ok {
		err = linkErr.Err
	}
	return fmt.Errorf("%q: %w", path, err)
}
