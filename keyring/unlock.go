package keyring

import (
	"bytes"
	"fmt"

	"filippo.io/age"
)

// Constants for the files from which a Locker is created: a machine key, an external age identity, a
// passphrase file, or a service manager credential.

const (
	machineComment         = "# secgossip machine key: it opens the sealed files of this host; keep it secret"
	identityPrefix         = "AGE-SECRET-KEY-"
	machinePrefix          = identityPrefix + "PQ-1" // post-quantum: ML-KEM-768 and X25519
	classicPrefix          = identityPrefix + "1"    // X25519
	maxPassphrase          = 1024
	lockerFingerprintLabel = "secgossip/1 machine key"

	// fileWorkFactor is the scrypt work factor for a passphrase in a file. Such a passphrase can be random,
	// so stretching adds nothing. A key rotation encrypts the keyring three times, which takes 0.3 s and 32
	// MiB instead of the default 3 s and 256 MiB.
	fileWorkFactor = minWorkFactor
)

// NewMachineLocker generates a machine key and writes it to path, which must not exist. The key is a
// post-quantum age identity in age's text format. The errors are ErrExists, ErrLockedMemory and operating
// system errors.
func NewMachineLocker(path string) (*Locker, error) {
	var text []byte
	var err error
	withErasure(func() {
		var identity *age.HybridIdentity
		if identity, err = age.GenerateHybridIdentity(); err == nil {
			text = fmt.Appendf(nil, "%s\n# public key: %s\n%s\n", machineComment, identity.Recipient(), identity)
		}
	})
	if err != nil {
		return nil, err
	}
	defer wipeBytes(text)
	locker, err := machineLocker(text)
	if err != nil {
		return nil, err
	}
	if err := createSecretFile(path, text); err != nil {
		locker.Destroy()
		return nil, err
	}
	return locker, nil
}

// OpenMachineLocker reads a key that NewMachineLocker or "age-keygen -pq" wrote to path. The errors are those
// of CheckSecretFile, ErrForeign, ErrDamaged, ErrTooLarge and ErrLockedMemory.
func OpenMachineLocker(path string) (*Locker, error) {
	return loadLockerFile(path, machineLocker)
}

// OpenIdentityLocker reads a post-quantum ("age-keygen -pq") or X25519 ("age-keygen") age identity. The Locker encrypts
// only to that identity, because age refuses to mix the two kinds. The errors are those of OpenMachineLocker.
func OpenIdentityLocker(path string) (*Locker, error) {
	return loadLockerFile(path, identityLocker)
}

// OpenPassphraseLocker reads a file that contains only a passphrase on one line (see PassphraseTextLocker).
// The Locker uses the low work factor 15, so the passphrase should be long and random. The errors are those
// of CheckSecretFile, ErrPassphrase, ErrDamaged for an empty file, ErrTooLarge and ErrLockedMemory.
func OpenPassphraseLocker(path string) (*Locker, error) {
	return loadLockerFile(path, passphraseFileLocker)
}

// OpenCredentialLocker reads a credential file from a service manager, which holds an age identity or a
// passphrase. The errors are those of OpenIdentityLocker and OpenPassphraseLocker.
func OpenCredentialLocker(path string) (*Locker, error) {
	return loadLockerFile(path, func(raw []byte) (*Locker, error) {
		var identity bool
		err := withText(raw, func(text []byte) error {
			identity = holdsIdentity(text)
			return nil
		})
		if err != nil || !identity {
			return passphraseFileLocker(raw)
		}
		return identityLocker(raw)
	})
}

// loadLockerFile reads the file at path into locked memory, and calls make to create a Locker from the bytes.
func loadLockerFile(path string, make func(raw []byte) (*Locker, error)) (*Locker, error) {
	raw, err := readLocked(path, checkSecret)
	if err != nil {
		return nil, err
	}
	defer raw.wipeAndFree()
	locker, err := make(raw.buffer.Bytes())
	if err != nil {
		return nil, withPath(path, err)
	}
	return locker, nil
}

// passphraseFileLocker returns a Locker for the content of a file that holds only a passphrase.
func passphraseFileLocker(raw []byte) (*Locker, error) {
	err := withText(raw, func(text []byte) error {
		line, only := firstLine(text)
		switch {
		case holdsIdentity(text):
			return fmt.Errorf("%w: the file holds an age identity; name it as one", ErrPassphrase)
		case !only:
			return fmt.Errorf("%w: want one line of text", ErrPassphrase)
		}
		return checkPassphrase(line)
	})
	if err != nil {
		return nil, wrapEncodingError(ErrPassphrase, err)
	}
	return PassphraseTextLocker(raw, fileWorkFactor)
}

// holdsIdentity reports whether any line of text has the prefix of an age identity.
func holdsIdentity(text []byte) bool {
	for line := range bytes.Lines(text) {
		if bytes.HasPrefix(bytes.TrimSpace(line), []byte(identityPrefix)) {
			return true
		}
	}
	return false
}

// machineLocker returns a Locker for the content of a file with one post-quantum age identity and optional comments.
func machineLocker(raw []byte) (l *Locker, err error) {
	return lockerFromSingleIdentity(raw, func(line []byte) (*Locker, error) {
		if !bytes.HasPrefix(line, []byte(machinePrefix)) {
			return nil, fmt.Errorf("%w: it holds no machine key (a post-quantum age identity)", ErrForeign)
		}
		return lockerOf(line, "machine key")
	})
}

// identityLocker returns a Locker for the content of a file with one age identity of either kind and optional comments.
func identityLocker(raw []byte) (l *Locker, err error) {
	return lockerFromSingleIdentity(raw, func(line []byte) (*Locker, error) {
		if !bytes.HasPrefix(line, []byte(machinePrefix)) && !bytes.HasPrefix(line, []byte(classicPrefix)) {
			return nil, fmt.Errorf("%w: it holds no age identity (a line that begins with %s)",
				ErrForeign, identityPrefix)
		}
		return lockerOf(line, "age identity")
	})
}

// lockerFromSingleIdentity decodes raw and calls make with the only line that is not a comment.
func lockerFromSingleIdentity(raw []byte, make func(line []byte) (*Locker, error)) (l *Locker, err error) {
	err = withText(raw, func(text []byte) error {
		line, err := findSingleKeyLine(text)
		if err == nil {
			l, err = make(line)
		}
		return err
	})
	return l, wrapEncodingError(ErrForeign, err)
}

// findSingleKeyLine returns the only line of text that is neither blank nor a comment, or nil. Several such lines are
// an error.
func findSingleKeyLine(text []byte) (line []byte, err error) {
	for candidate := range bytes.Lines(text) {
		candidate = bytes.TrimSpace(candidate)
		if len(candidate) == 0 || candidate[0] == '#' {
			continue
		}
		if line != nil {
			return nil, fmt.Errorf("%w: it holds more than one key", ErrForeign)
		}
		line = candidate
	}
	return line, nil
}

// lockerOf returns a Locker for the age identity in line. The Locker prints as kind and a fingerprint.
func lockerOf(line []byte, kind string) (*Locker, error) {
	memory, err := lockedCopy(line)
	if err != nil {
		return nil, err
	}
	l := &Locker{memory: memory}
	var public fmt.Stringer
	withErasure(func() {
		err = memory.useLockedBytes(func(raw []byte) error {
			_, recipient, err := parseIdentity(string(raw))
			l.publicKey, public = recipient, recipient
			return err
		})
	})
	if err != nil {
		memory.wipeAndFree()
		return nil, err
	}
	l.text = kind + " " + fingerprint(lockerFingerprintLabel, []byte(public.String()))
	return l, nil
}

// recipient is an age recipient whose String method returns its public key.
type recipient interface {
	age.Recipient
	fmt.Stringer
}

// parseIdentity parses an age identity. It does not return the errors of age, because they may quote the key.
func parseIdentity(line string) (age.Identity, recipient, error) {
	if identity, err := age.ParseHybridIdentity(line); err == nil {
		return identity, identity.Recipient(), nil
	}
	if identity, err := age.ParseX25519Identity(line); err == nil {
		return identity, identity.Recipient(), nil
	}
	return nil, nil, fmt.Errorf("%w: its key is invalid", ErrDamaged)
}

func lockedCopy(raw []byte) (lockedBuffer, error) {
	memory, err := newLocked(len(raw))
	if err != nil {
		return lockedBuffer{}, err
	}
	return memory, memory.fill(func(dst []byte) error {
		copy(dst, raw)
		return nil
	})
}
