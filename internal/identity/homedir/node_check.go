package homedir

import (
	"errors"
	"fmt"
	"time"

	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

// Check returns the problems that would prevent the home's node from starting. It reports all missing and
// unsafe files together, and changes nothing. inMemory corresponds to the setting `keyring: memory`.
func (nd NodeDir) Check(stateDir string, unlock Unlock, inMemory bool, now time.Time) error {
	dir := nd.home.StateDir(stateDir)
	if err := errors.Join(nd.checkFiles(unlock), dir.checkStateDir(nd.home)); err != nil {
		return err
	}
	if unlock.Check() != nil {
		return nil // the check of the settings reports this error
	}
	trust, err := nd.home.loadTrust()
	if err != nil {
		return err
	}
	from, err := nd.locateKeyring(dir, unlock, trust)
	if err != nil {
		return err
	}
	n, err := nd.LoadAndConfine(from, unlock, false, nil, nd.CertificateValidationTime(dir, now))
	if err != nil {
		return err
	}
	defer n.Destroy()
	var problems []error
	if inMemory {
		problems = append(problems, refuseMemoryOnlyKeeper(n.Credential))
	}
	return errors.Join(append(problems, secgossip.ReadSavedState(dir.State(), n.Trust, now).Refusal(n.Credential))...)
}

// checkFiles returns an error for the bundle and for each identity file in node/ that is missing or has
// unsafe permissions. It checks node/unlock.key only if no other unlock secret is configured.
func (nd NodeDir) checkFiles(unlock Unlock) error {
	if !homeFileExists(nd.home.filePath("node")) {
		_, err := nd.ReadFiles(nd.home.DefaultStateDir())
		return err // one error for the folder instead of one per file
	}
	_, bundleErr := nd.home.readBundle()
	_, certErr := nd.readNodeFile(fileNodeCert)
	_, credErr := nd.readNodeFile(fileNodeCred)
	problems := []error{bundleErr, certErr, credErr}
	secrets := []string{fileSigningKey, fileAgreementKey}
	if unlock.usesMachineKey() {
		secrets = append(secrets, fileUnlock)
	}
	for _, name := range secrets {
		if err := keyring.CheckSecretFile(nd.home.filePath(name)); err != nil {
			problems = append(problems, nd.home.explainFileError(name, err))
		}
	}
	return errors.Join(problems...)
}

// locateKeyring returns the folder with the keyring that an agent would use. That is dir, or the home if dir
// has no keyring of this node yet.
func (nd NodeDir) locateKeyring(dir StateDir, unlock Unlock, trust *pki.Trust) (StateDir, error) {
	o, err := nd.unlockKeys(unlock)
	if err != nil {
		return "", err
	}
	defer o.Destroy()
	ring, from, err := nd.currentKeyring(dir, o, trust)
	if err != nil {
		return "", err
	}
	ring.Keyring().Destroy()
	return from, nil
}

// checkStateDir returns an error if an agent could not use the state directory.
func (d StateDir) checkStateDir(h Home) error {
	if err := d.CheckWritable(h); err != nil || !homeFileExists(d.Runner()) {
		return err
	}
	return d.checkRunner()
}

// refuseMemoryOnlyKeeper returns an error if the node is a keeper. Keepers must store the epoch keys on disk, so that
// the keys survive a power cut of all hosts.
func refuseMemoryOnlyKeeper(own *pki.Credential) error {
	if !own.HasRole(pki.RoleKeeper) {
		return nil
	}
	return problem.New(fmt.Errorf("%w: keepers must store their gossip keys on disk", ErrNotForKeeper),
		"remove `keyring: memory` from this host's settings. If all hosts lose power, the cluster will need the "+
			"gossip keys on the keeper's disk")
}
