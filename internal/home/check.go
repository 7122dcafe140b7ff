package home

import (
	"errors"
	"fmt"
	"time"

	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

// CheckNode reports what would keep the home's node from starting, all missing and unsafe
// files at once. It changes nothing. inMemory is for a node whose epochs are never on its
// disk.
func (h Home) CheckNode(stateDir string, unlock Unlock, inMemory bool, now time.Time) error {
	dir := h.StateDir(stateDir)
	if err := errors.Join(h.checkFiles(unlock), dir.check()); err != nil {
		return err
	}
	if unlock.Check() != nil {
		return nil // the settings are wrong, which their own check says
	}
	trust, err := h.loadTrust()
	if err != nil {
		return err
	}
	from, err := h.locateKeyring(dir, unlock, trust)
	if err != nil {
		return err
	}
	n, err := h.LoadNodeThen(from, unlock, false, nil, h.StartTime(dir, now))
	if err != nil {
		return err
	}
	defer n.Destroy()
	var problems []error
	if inMemory {
		problems = append(problems, checkInMemory(n.Credential))
	}
	return errors.Join(append(problems, secgossip.ReadKnown(dir.State(), n.Trust, now).Refusal(n.Credential))...)
}

// checkFiles reports each file of node/, and the bundle, that is missing or that others
// could reach. What opens the sealed ones may be elsewhere.
func (h Home) checkFiles(unlock Unlock) error {
	if !homeFileExists(h.filePath("node")) {
		_, err := h.ReadFiles(h.Inside())
		return err // once, and not for each file
	}
	_, bundleErr := h.readBundle()
	_, certErr := h.readNodeFile(fileNodeCert)
	_, credErr := h.readNodeFile(fileNodeCred)
	problems := []error{bundleErr, certErr, credErr}
	secrets := []string{fileSigningKey, fileAgreementKey}
	if !unlock.Set() && credentialPath() == "" {
		secrets = append(secrets, fileUnlock)
	}
	for _, name := range secrets {
		if err := keyring.CheckSecretFile(h.filePath(name)); err != nil {
			problems = append(problems, h.explainFileError(name, err))
		}
	}
	return errors.Join(problems...)
}

// locateKeyring says where the keyring is that a start with a state directory would use: the
// one of the home where no agent of this node has used that directory yet.
func (h Home) locateKeyring(dir StateDir, unlock Unlock, trust *pki.Trust) (StateDir, error) {
	o, err := h.unlockKeys(unlock)
	if err != nil {
		return "", err
	}
	defer o.Destroy()
	ring, from, err := h.currentKeyring(dir, o, trust)
	if err != nil {
		return "", err
	}
	ring.Keyring().Destroy()
	return from, nil
}

// check reports what would keep an agent from using a state directory that is there.
func (d StateDir) check() error {
	if err := d.CheckWritable(); err != nil || !homeFileExists(d.Runner()) {
		return err
	}
	return d.checkRunner()
}

// checkInMemory refuses to keep the epochs of a keeper in memory alone: after a power cut of
// all hosts somebody must have them.
func checkInMemory(own *pki.Credential) error {
	if !own.HasRole(pki.RoleKeeper) {
		return nil
	}
	return &Problem{
		Err:  fmt.Errorf("%w: a keeper keeps its epochs on disk", ErrKeeper),
		Next: "take `keyring: memory` out of this host's settings: when all hosts lose power, a keeper is who still has the epochs",
	}
}
