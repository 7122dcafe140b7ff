package home

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/secgossip/secgossip/keyring"
)

// Unlock says what opens and seals the sealed files of a node. Without a word it
// is what the service manager hands over, if it does, and else the machine key.
// It names files: a secret itself is in no setting.
type Unlock struct {
	PassphraseFile string // holds a passphrase on one line
	IdentityFile   string // holds an age identity
}

// The settings, and what a service manager hands over.
const (
	unlockPassphrase = "unlock-passphrase-file"
	unlockIdentity   = "unlock-identity-file"

	// credentialName is the file in $CREDENTIALS_DIRECTORY, which systemd sets to a
	// folder for LoadCredential= and LoadCredentialEncrypted=.
	credentialName = "secgossip.unlock"
)

// Check reports what is wrong with the settings as such.
func (u Unlock) Check() error {
	var problems []error
	if u.PassphraseFile != "" && u.IdentityFile != "" {
		problems = append(problems, fmt.Errorf("%s and %s: name one of them", unlockPassphrase, unlockIdentity))
	}
	for name, file := range map[string]string{unlockPassphrase: u.PassphraseFile, unlockIdentity: u.IdentityFile} {
		if file == "-" {
			problems = append(problems, fmt.Errorf("%s: an agent reads a file, and nothing from its input", name))
		}
	}
	return errors.Join(problems...)
}

// Set reports whether a setting says what opens the files.
func (u Unlock) Set() bool { return u != Unlock{} }

// Private are the files and folders outside a home that hold what opens it.
func (u Unlock) Private() []string {
	var paths []string
	for _, path := range []string{u.PassphraseFile, u.IdentityFile, os.Getenv("CREDENTIALS_DIRECTORY")} {
		if path != "" && homeFileExists(path) {
			paths = append(paths, path)
		}
	}
	return paths
}

// credentialPath is the path of what the service manager hands over; empty if nothing.
func credentialPath() string {
	folder := os.Getenv("CREDENTIALS_DIRECTORY")
	if path := filepath.Join(folder, credentialName); folder != "" && homeFileExists(path) {
		return path
	}
	return ""
}

// unlocker opens a node's sealed files.
type unlocker struct {
	*keyring.Locker
	path         string // the file that it was made of
	description  string // the same, and what says so
	isMachineKey bool   // the machine key, for want of anything else
}

// unlockKeys opens what opens the node's sealed files.
func (h Home) unlockKeys(u Unlock) (unlocker, error) {
	if err := u.Check(); err != nil {
		return unlocker{}, fmt.Errorf("%w: %w", keyring.ErrForeign, err)
	}
	handed := credentialPath()
	var open func(path string) (*keyring.Locker, error)
	var path, chosen string
	switch {
	case u.PassphraseFile != "":
		open, path, chosen = keyring.OpenPassphraseLocker, u.PassphraseFile, unlockPassphrase
	case u.IdentityFile != "":
		open, path, chosen = keyring.OpenIdentityLocker, u.IdentityFile, unlockIdentity
	case handed != "":
		open, path, chosen = keyring.OpenCredentialLocker, handed, "the service manager"
	default:
		return h.unlockMachine()
	}
	locker, err := open(path)
	if err != nil {
		return unlocker{}, unlockFileError(chosen, err)
	}
	return unlocker{Locker: locker, path: path, description: fmt.Sprintf("%q, as %s says", path, chosen)}, nil
}

func (h Home) unlockMachine() (unlocker, error) {
	locker, err := keyring.OpenMachineLocker(h.filePath(fileUnlock))
	if errors.Is(err, fs.ErrNotExist) {
		p := h.missingFileError(fileUnlock)
		if homeFileExists(h.filePath(fileSigningKey)) {
			p.Next += "; " + otherUnlockHint
		}
		return unlocker{}, p
	}
	if err != nil {
		return unlocker{}, h.explainFileError(fileUnlock, err)
	}
	return unlocker{locker, h.filePath(fileUnlock), fileUnlock + ", for no setting says otherwise", true}, nil
}

// What to do when it is not the files that are wrong.
const (
	otherUnlockHint = "if its files are sealed with something else, name that by --" + unlockPassphrase + " or --" + unlockIdentity
	resealHint      = "name what the node's files were sealed with by --" + unlockPassphrase + " or --" + unlockIdentity +
		"; `secgossip keys reseal` seals them with something else"
)

// unlockFileError says what to do about a file that a setting names.
func unlockFileError(chosen string, err error) error {
	if errors.Is(err, keyring.ErrLockedMemory) {
		return err // it says itself which limit to raise
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w: %w", ErrMissing, err)
	}
	return &Problem{Err: fmt.Errorf("%s: %w", chosen, err), Next: resealHint}
}

// explainSealed is explain for a sealed file: when it does not open, it may be the
// opener that is wrong.
func (h Home) explainSealed(o unlocker, name string, err error) error {
	if !errors.Is(err, keyring.ErrWrongKey) {
		return h.explainFileError(name, err)
	}
	next := mixedHomeHint + "; or, " + otherUnlockHint
	if !o.isMachineKey {
		next = resealHint
	}
	return &Problem{Err: fmt.Errorf("%w; tried was %s", err, o.description), Next: next}
}
