package homedir

import (
	"errors"
	"io/fs"
	"os"
	"slices"
)

// ListMissingFiles returns the names of the missing files without which the node cannot start. It reads no file. dir
// and unlock must be the values with which the agent has started.
//
// It ignores the files that unlock names, because their volume may be mounted only during a start.
func (nd NodeDir) ListMissingFiles(dir StateDir, unlock Unlock) []string {
	names := []string{fileBundle, fileNodeCert, fileNodeCred, fileSigningKey, fileAgreementKey}
	if unlock.usesMachineKey() {
		names = append(names, fileUnlock)
	}
	missing := nd.home.keepMissing(names)
	// A start needs only one version of the keyring, from either folder.
	keyrings := slices.Concat(dir.Keyring(), nd.home.DefaultStateDir().Keyring())
	if !slices.ContainsFunc(keyrings, canFileExist) {
		missing = append(missing, fileKeyring)
	}
	return missing
}

// ListMissingIssuerFiles returns the names of the missing files without which a keeper cannot open its issuing key.
func (nd NodeDir) ListMissingIssuerFiles() []string {
	return nd.home.keepMissing([]string{fileIssuerCert, fileIssuerKey})
}

// keepMissing removes the names of existing files from names.
func (h Home) keepMissing(names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return canFileExist(h.filePath(name)) })
}

// canFileExist reports whether a file exists, or is in a folder that this process may not search.
func canFileExist(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
