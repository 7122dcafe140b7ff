package homedir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
)

// replaceNode replaces the node of the home with the node that unpack writes to a draft. It records the changes in got.
func (nd NodeDir) replaceNode(ctx context.Context, order InstallOptions, now time.Time, unpack func(draftHome) error,
	got *Installation,
) error {
	if err := checkOwner(nd.home.filePath("node")); err != nil {
		return problem.New(err, "nothing was changed; run the command as the folder's owner")
	}
	release, err := nd.home.Root().Lock(ctx) // keeps other commands out of the draft folder
	if err != nil {
		return err
	}
	defer release()
	dir := cmp.Or(order.StateDir, nd.home.DefaultStateDir())
	return explainWrite(nd.home.withDraft(func(draft draftHome) error {
		if err := unpack(draft); err != nil {
			return err
		}
		trust, err := nd.home.mergeDraftTrust(draft, dir)
		if err != nil {
			return err
		}
		if err := nd.checkReplacementNode(draft, dir, trust, now); err != nil {
			return err
		}
		secrets, err := nd.resealDraft(draft, dir, order.Unlock, trust)
		if err != nil {
			return err
		}
		replaced := []string{fileBundle, fileUnlock, fileSigningKey, fileAgreementKey, fileIssuerKey, fileKeyring,
			fileKeyringPrevious}
		if homeFileExists(nd.home.clientFolder()) {
			got.HasNewClient, replaced = false, append(replaced, "client")
		}
		for _, name := range replaced {
			err = errors.Join(err, os.RemoveAll(draft.rawPath(name)))
		}
		if ctx.Err() != nil {
			return ErrInterrupted
		}
		if err != nil {
			return err
		}
		got.HasReplaced = true
		return nd.home.adoptDraft(draft, append(secrets, disk.File{Name: fileBundle, Content: trust.Bundle()})...)
	}))
}

// checkReplacementNode returns an error unless members would accept the draft's node instead of this home's node.
func (nd NodeDir) checkReplacementNode(draft draftHome, dir StateDir, trust *pki.Trust, now time.Time) error {
	refuse := func(reason, next string) error {
		return problem.New(fmt.Errorf("%s is %w %s", nd.home, ErrExists, reason), "nothing was changed; {}", next)
	}
	files, err := draft.Node().readFiles()
	if err != nil {
		return err
	}
	certs, err := pki.ParseCertificates(files.Certificate)
	if err != nil {
		return err
	}
	next, err := trust.VerifyChain(certs, now, pki.KindNode) // fails if the root key of the draft was replaced
	if err != nil {
		return unusableInputError(err)
	}
	if files, err = nd.ReadFiles(dir); err != nil {
		return err
	}
	homeCerts, err := pki.ParseCertificates(files.Certificate)
	if err != nil {
		return nd.home.damagedFileError(fileNodeCert, err)
	}
	own := homeCerts[0]
	switch name := own.Subject.CommonName; {
	case name != string(next.Name):
		return refuse(fmt.Sprintf("as host %q, but the identity in the input is for %q", name, next.Name),
			"issue an identity with this host's name, or send this one to another host")
	case nd.home.HasIssuer() && !draft.HasIssuer():
		return refuse("as a keeper, but the identity in the input is not for a keeper", "issue it with --role keeper")
	case !own.Equal(certs[0]) && !certs[0].NotBefore.After(own.NotBefore):
		return refuse("with a newer identity, so other hosts would reject the one in the input",
			"check the clock on the issuing host, and reissue the identity")
	}
	return nil
}

// resealDraft returns the secret files of a draft, encrypted with the unlock secret of this home. It omits the keyring
// if this home has a usable keyring, because a running agent may write that file at any time.
func (nd NodeDir) resealDraft(draft draftHome, dir StateDir, unlock Unlock, trust *pki.Trust) ([]disk.File, error) {
	open := nd.unlockAndVerify // a wrong secret would make the new keys unreadable for the agent
	if unlock.usesMachineKey() {
		open = nd.unlockKeys // the new keys may replace damaged keys
	}
	homeKey, err := open(unlock)
	if err != nil {
		return nil, err
	}
	defer homeKey.Destroy()
	draftKey, err := draft.Node().openMachineKey()
	if err != nil {
		return nil, err
	}
	defer draftKey.Destroy()
	files, err := draft.Node().reencryptFiles(draft.DefaultStateDir(), draftKey, homeKey.Locker)
	if ring, _, unusable := nd.currentKeyring(dir, homeKey, trust); unusable == nil {
		ring.Keyring().Destroy()
		files = slices.DeleteFunc(files, func(f disk.File) bool {
			return f.Name == fileKeyring || f.Name == fileKeyringPrevious
		})
	}
	return files, err
}
