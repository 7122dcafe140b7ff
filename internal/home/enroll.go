package home

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/secgossip/secgossip/internal/enroll"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// NewKeys are the keys of a host that is to become a node or a client. It does not know yet
// which of the two: an invitation is for one.
type NewKeys struct {
	Signing   *keyring.SigningKey
	Agreement *keyring.AgreementKey // nil: the home has a node, and takes a client alone
}

// IssuedIdentity is what a keeper has issued for them.
type IssuedIdentity struct {
	Bundle []byte   // the roots, in PEM
	Chain  [][]byte // DER: the certificate, and then its issuer's

	// Of a node.
	Credential []byte
	Knock      []byte // the cluster's knock secret; it is wiped
	Config     []byte // content of config.yaml

	// Of a client.
	Token   []byte
	RPCAddr string
}

// CheckEnroll reports why no invitation can be used for this home: nothing in it is overwritten.
func (h Home) CheckEnroll() error {
	if !h.HasNodeAlone() {
		return h.CheckVacant()
	}
	_, err := h.loadTrust()
	return errors.Join(err, Home(h.clientFolder()).CheckVacant())
}

// CheckCluster refuses an invitation to another cluster than that of the node in this home.
func (h Home) CheckCluster(invitation enroll.Invitation) error {
	if !h.HasNodeAlone() {
		return nil
	}
	trust, err := h.loadTrust()
	if err != nil {
		return err
	}
	if !invitation.IsForCluster(trust.Cluster()) {
		return &Problem{
			Err:  fmt.Errorf("the invitation is %w: the node in %s belongs to %q", pki.ErrForeign, h, trust.ClusterName()),
			Next: "it was not used: name the folder for a client of that other cluster by --home",
		}
	}
	return nil
}

// Enroll makes a home with new keys, for which ask gets the certificate. A home that has a node and no client gets a
// client beside the node. It overwrites nothing, and leaves nothing when it fails or ctx ends.
//
// What can fail on this host fails before ask is called, as far as possible: an invitation
// works only once.
func (h Home) Enroll(ctx context.Context, ask func(NewKeys) (*IssuedIdentity, error)) error {
	part := wholeHome
	if h.HasNodeAlone() {
		part = "client"
	} else if err := h.checkReplaceable(); err != nil {
		return err
	}
	if err := h.CheckEnroll(); err != nil {
		return err
	}
	return h.buildPart(ctx, part, func(draft Home) error {
		signing, err := keyring.NewSigningKey()
		if err != nil {
			return err
		}
		defer signing.Destroy()
		var agreement *keyring.AgreementKey
		if part == wholeHome {
			if agreement, err = keyring.NewAgreementKey(); err != nil {
				return err
			}
			defer agreement.Destroy()
		}
		// Room for all that follows, should the disk be nearly full.
		reserve := draft.filePath("reserve")
		if err := os.WriteFile(reserve, make([]byte, reservedSpace), 0o600); err != nil {
			return err
		}
		got, err := ask(NewKeys{signing, agreement})
		if err != nil {
			return errors.Join(err, os.Remove(reserve))
		}
		defer clear(got.Knock)
		if err := os.Remove(reserve); err != nil {
			return err
		}
		if agreement == nil || len(got.Token) > 0 {
			return draft.fillClient(signing, got)
		}
		return draft.fillNode(signing, agreement, got)
	})
}

// reservedSpace is more than all files of a new home take, in bytes.
const reservedSpace = 256 << 10

// fillNode writes the files of a node. Its epochs it fetches from the first member it meets.
func (h Home) fillNode(signing *keyring.SigningKey, agreement *keyring.AgreementKey, got *IssuedIdentity) error {
	if err := os.MkdirAll(h.filePath("node"), 0o700); err != nil {
		return err
	}
	locker, err := keyring.NewMachineLocker(h.filePath(fileUnlock))
	if err != nil {
		return err
	}
	defer locker.Destroy()
	knock, err := keyring.SecretFrom(got.Knock)
	if err != nil {
		return err
	}
	ring := keyring.New(knock)
	defer ring.Destroy()
	if _, err := keyring.CreateFile(h.filePath(fileKeyring), locker, ring); err != nil {
		return err
	}
	if err := h.writeNode(locker, signing, agreement, &pki.Issued{Chain: got.Chain, Credential: got.Credential}); err != nil {
		return err
	}
	return h.writeCommonFiles(got.Bundle, got.Config)
}

// fillClient writes the files of a client.
func (h Home) fillClient(signing *keyring.SigningKey, got *IssuedIdentity) error {
	return errors.Join(
		h.writeClient(signing, got.Chain, rpcauth.TokenText(got.Token), got.RPCAddr),
		h.writeFile(fileBundle, got.Bundle, 0o644),
	)
}

// checkReplaceable refuses a folder that cannot be replaced by the one that is made beside
// it: another file system is mounted there.
func (h Home) checkReplaceable() error {
	target, err := h.resolve()
	if err != nil {
		return err
	}
	mounted, err := isMountPoint(target)
	if err != nil || !mounted {
		return err
	}
	return &Problem{
		Err:  fmt.Errorf("%s is a mount point, and making a home replaces the folder", target),
		Next: "name a folder in it by --home, such as " + filepath.Join(target, "home"),
	}
}
