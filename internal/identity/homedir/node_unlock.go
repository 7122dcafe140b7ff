package homedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
)

// Unlock names the file with the secret that encrypts a node's keys. The zero value selects the systemd
// credential if there is one, and otherwise the machine key in node/unlock.key. Unlock contains only paths,
// so that no secret appears in the settings.
type Unlock struct {
	PassphraseFile string // file with a passphrase on one line
	IdentityFile   string // file with an age identity
}

// Names of the unlock settings and of the systemd credential.
const (
	unlockPassphrase = "unlock-passphrase-file"
	unlockIdentity   = "unlock-identity-file"

	// credentialName is the name of the unlock secret in $CREDENTIALS_DIRECTORY. systemd creates that folder
	// for LoadCredential= and LoadCredentialEncrypted=.
	credentialName = "secgossip.unlock"
)

// Check returns an error if both files are set or a path is "-". It does not read the files.
func (u Unlock) Check() error {
	var problems []error
	if u.PassphraseFile != "" && u.IdentityFile != "" {
		problems = append(problems, fmt.Errorf("%s and %s: specify only one of them", unlockPassphrase, unlockIdentity))
	}
	refuseStdin := func(name, file string) {
		if file == "-" {
			problems = append(problems, fmt.Errorf("%s: must be a file, because the agent does not read standard input",
				name))
		}
	}
	refuseStdin(unlockPassphrase, u.PassphraseFile)
	refuseStdin(unlockIdentity, u.IdentityFile)
	return errors.Join(problems...)
}

// Set reports whether u names a file.
func (u Unlock) Set() bool { return u != Unlock{} }

// usesMachineKey reports whether u selects node/unlock.key.
func (u Unlock) usesMachineKey() bool { return !u.Set() && credentialPath() == "" }

// PrivatePaths returns the existing unlock files and the systemd credentials folder, which must be
// hidden from handlers.
func (u Unlock) PrivatePaths() []string {
	var paths []string
	for _, path := range []string{u.PassphraseFile, u.IdentityFile, os.Getenv("CREDENTIALS_DIRECTORY")} {
		if path != "" && homeFileExists(path) {
			paths = append(paths, path)
		}
	}
	return paths
}

// credentialPath returns the path of the unlock secret that systemd provides, or "" if there is none.
func credentialPath() string {
	folder := os.Getenv("CREDENTIALS_DIRECTORY")
	if path := filepath.Join(folder, credentialName); folder != "" && homeFileExists(path) {
		return path
	}
	return ""
}

// unlocker decrypts a node's secret files, and records where its secret came from.
type unlocker struct {
	*keyring.Locker
	path         string // file that contains the secret
	description  string // the file and the setting that selected it, for error messages
	isMachineKey bool   // the secret is the default, node/unlock.key
}

// unlockKeys reads the secret that u selects and returns an unlocker for the node's secret files.
func (nd NodeDir) unlockKeys(u Unlock) (unlocker, error) {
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
		return nd.openMachineKey()
	}
	locker, err := open(path)
	if err != nil {
		return unlocker{}, unlockFileError(chosen, err)
	}
	return unlocker{Locker: locker, path: path, description: fmt.Sprintf("%q, from %s", path, chosen)}, nil
}

// unlockAndVerify is like unlockKeys, but also checks that the secret decrypts the node's signing key.
func (nd NodeDir) unlockAndVerify(u Unlock) (unlocker, error) {
	o, err := nd.unlockKeys(u)
	if err != nil {
		return unlocker{}, err
	}
	signing, err := keyring.LoadSigningKey(nd.home.filePath(fileSigningKey), o.Locker)
	if err != nil {
		defer o.Destroy()
		return unlocker{}, nd.explainDecryptionError(o, fileSigningKey, err)
	}
	signing.Destroy()
	return o, nil
}

func (nd NodeDir) openMachineKey() (unlocker, error) {
	locker, err := keyring.OpenMachineLocker(nd.home.filePath(fileUnlock))
	if err != nil {
		return unlocker{}, nd.home.explainFileError(fileUnlock, err)
	}
	return unlocker{locker, nd.home.filePath(fileUnlock), fileUnlock + ", the default", true}, nil
}

// ErrUnlockSecret is returned if the unlock secret is missing or wrong. The home itself may be intact.
var ErrUnlockSecret = errors.New("missing or wrong unlock secret")

// Hints for errors that a wrong unlock secret causes.
var (
	otherUnlockHint = "if the files are encrypted with a different secret, specify it with --" +
		unlockPassphrase + " or --" + unlockIdentity
	resealHint = problem.Do(
		"specify the secret that encrypts this host's files with --{} or --{}. To switch to another passphrase, run {}",
		unlockPassphrase, unlockIdentity, problem.Here("secgossip keys reseal --to-passphrase-file FILE"))
)

// unlockFileError adds a hint to an error from reading the unlock secret. chosen names the setting that
// selected the file.
func unlockFileError(chosen string, err error) error {
	if errors.Is(err, keyring.ErrLockedMemory) {
		return err // the error already names the limit to raise
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w: %w", ErrMissing, err)
	}
	return problem.New(fmt.Errorf("%s: %w%.0w", chosen, err, ErrUnlockSecret), "{}", resealHint)
}

// explainDecryptionError is like explainFileError, for an encrypted file. If decryption failed, the error names the
// unlock secret that was tried.
func (nd NodeDir) explainDecryptionError(o unlocker, name string, err error) error {
	if !errors.Is(err, keyring.ErrWrongKey) {
		return nd.home.explainFileError(name, err)
	}
	next := problem.Do("{}; or, {}", mixedHomeHint, otherUnlockHint)
	if !o.isMachineKey {
		next = resealHint
		err = fmt.Errorf("%w%.0w", err, ErrUnlockSecret)
	}
	return problem.New(fmt.Errorf("%w; tried %s", err, o.description), "{}", next)
}

// destroyKey wipes the private key of an authority that this package has opened or created.
func destroyKey(authority *pki.Authority) { authority.Signer().(*keyring.SigningKey).Destroy() }

// destroyOnError wipes secret if *err is not nil. A function that returns the secret to its caller defers this call.
func destroyOnError(err *error, secret interface{ Destroy() }) {
	if *err != nil {
		secret.Destroy()
	}
}
