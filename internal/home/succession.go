package home

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/secgossip/secgossip/internal/disk"
	"github.com/secgossip/secgossip/internal/shell"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
)

// The root is replaced in steps, and an interrupted rotation goes on when it is begun again:
//
//  1. ca/next.key.age is the new root's key, sealed with its own passphrase.
//  2. bundle.pem says that the old root names the new one. Then the agents hear of it.
//  3. Once they are ready, an agent hears that the new root has taken the place of the old one.
//  4. bundle.pem says so too, and ca/ has the new root in the place of the old one: all at once.
//
// An agent presents what its callers can verify, so the home must not be ahead of it in step 3: its client could
// call no agent. The agent of the home may write bundle.pem before step 4: openRoot finds the key that counts.

// Succession is a new root that is about to take the place of the one in this home, or has.
type Succession struct {
	Trust *pki.Trust

	home Home
	root *pki.Authority // the new one
}

// SuccessionOrder asks for it.
type SuccessionOrder struct {
	Trust   *pki.Trust // of a client that has asked an agent: it may know more than the home
	Root    Passphrase // of the root that is replaced; it is asked for only to name the new one
	NewRoot Passphrase

	WorkFactor int  // of the new root's passphrase; 0 for the default
	Again      bool // begin although a root was replaced before, or another one is about to be
}

// CheckSuccession says what of an order cannot be done, and changes nothing. It asks for no passphrase.
func (h Home) CheckSuccession(order SuccessionOrder) error {
	trust := order.Trust
	switch {
	case !h.HasRoot():
		return &Problem{
			Err:  fmt.Errorf("%s is %w for this: the root is not here", h, ErrMissing),
			Next: "name a backup that has it by --root-file",
		}
	case trust.IsRootChanging() && !h.HasNextRoot() && !order.Again:
		return &Problem{
			Err:  fmt.Errorf("the root is being replaced already, and the key of the new one is not in %s: %w", h, ErrOtherSuccession),
			Next: "go on at the host where that began; if its key is lost, --again begins anew",
		}
	}
	return nil
}

// ErrOtherSuccession says that the root is being replaced from another host.
var ErrOtherSuccession = errors.New("begun elsewhere")

// KnownNodes returns the names of the nodes that an agent with this state directory knows.
func (h Home) KnownNodes(dir StateDir, now time.Time) ([]string, error) {
	trust, err := h.loadTrust()
	if err != nil {
		return nil, err
	}
	known := h.readKnownCluster(dir, trust, now)
	trust.SetRevoked(known.Revoked())
	return known.Nodes(), nil
}

// HasNextRoot reports whether a new root was made here that has not taken the place of the old one yet.
func (h Home) HasNextRoot() bool { return homeFileExists(h.filePath(fileNextRootKey)) }

// IsSucceeded reports whether nothing is left to do in this home for the last root that was replaced.
func (h Home) IsSucceeded(trust *pki.Trust) bool {
	return trust.IsRootReplaced() && !trust.IsRootChanging() && !h.HasNextRoot()
}

// Succeed begins to replace the root, or goes on with that. Close ends the use of its key.
func (h Home) Succeed(order SuccessionOrder, now time.Time) (*Succession, error) {
	if err := h.CheckSuccession(order); err != nil {
		return nil, err
	}
	s := &Succession{Trust: order.Trust, home: h}
	if h.IsSucceeded(s.Trust) && !order.Again {
		var err error // issuers may be left that the new root has yet to sign
		s.root, err = h.issuingAuthority(s.Trust, Unlock{}, true, order.NewRoot)
		if errors.Is(err, keyring.ErrWrongKey) {
			err = &Problem{
				Err:  fmt.Errorf("the root was replaced before, and the one of today: %w", err),
				Next: "to replace that one too, add --again; to resume the last rotation, give the new passphrase of that",
			}
		}
		return s, err
	}
	var key *keyring.SigningKey
	if h.HasNextRoot() {
		var err error
		if key, err = h.openNextRoot(order); err != nil {
			return nil, err
		}
		if s.root, err = pki.NewRootAuthority(key, s.Trust); err == nil {
			if !s.Trust.IsRootChanging() {
				return s, nil // only Finish is left
			}
			return s, s.saveSuccession()
		}
	}
	old, err := h.issuingAuthority(s.Trust, Unlock{}, true, order.Root)
	if errors.Is(err, keyring.ErrWrongKey) && h.IsSucceeded(s.Trust) {
		// The same order was interrupted when its new root had taken the place of the old one.
		var resumed error
		if s.root, resumed = h.issuingAuthority(s.Trust, Unlock{}, true, order.NewRoot); resumed == nil {
			return s, nil
		}
	}
	if err != nil {
		return nil, err
	}
	defer old.Signer().(*keyring.SigningKey).Destroy()
	if key == nil {
		if key, err = h.makeNextRoot(order); err != nil {
			return nil, err
		}
	}
	if err := s.signSuccessor(old, key, now); err != nil {
		key.Destroy()
		return nil, err
	}
	return s, nil
}

// signSuccessor has the old root sign the key of the new one.
func (s *Succession) signSuccessor(old *pki.Authority, key *keyring.SigningKey, now time.Time) error {
	certs, err := old.Successor(key, now)
	if err != nil {
		return err
	}
	for _, cert := range certs {
		if _, err := s.Trust.AddIssuer(cert, now); err != nil {
			return err
		}
	}
	if s.root, err = pki.NewRootAuthority(key, s.Trust); err != nil {
		return err
	}
	return s.saveSuccession()
}

// openNextRoot returns the key of the new root, which was made before.
func (h Home) openNextRoot(order SuccessionOrder) (*keyring.SigningKey, error) {
	locker, err := passphraseLocker(order.NewRoot)
	if err != nil {
		return nil, err
	}
	defer locker.Destroy()
	key, err := keyring.LoadSigningKey(h.filePath(fileNextRootKey), locker)
	if errors.Is(err, keyring.ErrWrongKey) {
		next := "give the passphrase that the new root was given when this began"
		if !order.Trust.IsRootChanging() && !order.Trust.IsRootReplaced() {
			next += "; if that is lost, remove " + shell.Quote(h.filePath(fileNextRootKey)) + " and begin again: no host has heard of it"
		}
		return nil, &Problem{Err: fmt.Errorf("the new root: %w", err), Next: next}
	}
	return key, err
}

// makeNextRoot makes that key.
func (h Home) makeNextRoot(order SuccessionOrder) (*keyring.SigningKey, error) {
	passphrase, err := order.NewRoot()
	if err != nil {
		return nil, err
	}
	defer clear(passphrase)
	if err := keyring.CheckNewPassphrase(passphrase); err != nil {
		return nil, err
	}
	locker, err := keyring.PassphraseTextLocker(passphrase, order.WorkFactor)
	if err != nil {
		return nil, err
	}
	defer locker.Destroy()
	key, err := keyring.NewSigningKey()
	if err != nil {
		return nil, err
	}
	err = keyring.RemoveTemporary(h.filePath(fileNextRootKey)) // of a rotation that was killed
	if err == nil {
		err = errors.Join(keyring.StoreSigningKey(h.filePath(fileNextRootKey), locker, key), disk.SyncFolder(h.filePath("ca")))
	}
	if err != nil {
		key.Destroy()
		return nil, err
	}
	return key, nil
}

// Reissue has the new root sign the issuers of these keepers, by the ids of their keys, unless it has. It
// reports how many it has signed.
func (s *Succession) Reissue(issuers map[pki.Name][16]byte, now time.Time) (count int, err error) {
	for keeper, id := range issuers {
		former := s.Trust.IssuerToReissue(keeper, id)
		if former == nil {
			continue
		}
		cert, err := s.root.Reissue(former, now)
		if err == nil {
			_, err = s.Trust.AddIssuer(cert, now)
		}
		if err != nil {
			return count, err
		}
		count++
	}
	return count, nil
}

// RepeatTrustList signs the trust lists in force with the new root key. It returns nil if that is not necessary.
func (s *Succession) RepeatTrustList() ([]byte, error) { return s.root.RepeatTrustList() }

// Finish has the new root take the place of the old one, whose key is removed. tell hands the certificates to an
// agent first.
func (s *Succession) Finish(tell func(certificates [][]byte) error, now time.Time) error {
	if s.Trust.IsRootChanging() {
		retired, err := s.root.Retire(now)
		if err != nil {
			return err
		}
		if _, err := s.Trust.AddIssuer(retired, now); err != nil {
			return err
		}
	}
	if err := tell(s.Certificates()); err != nil {
		return err
	}
	return s.home.replaceFiles(func() ([]disk.File, error) {
		files, err := s.newBundle()
		if err != nil {
			return nil, err
		}
		files = append(files, disk.File{Name: fileRootCert, Content: pki.EncodeCertificates([][]byte{s.root.Certificate(now).Raw})})
		if !s.home.HasNextRoot() {
			return files, nil
		}
		key, err := os.ReadFile(s.home.filePath(fileNextRootKey))
		return append(files, disk.File{Name: fileRootKey, Content: key}, disk.File{Name: fileNextRootKey}), err
	})
}

// Certificates are what all members must have, in DER.
func (s *Succession) Certificates() [][]byte { return s.Trust.Issuers() }

// Close ends the use of the new root's key.
func (s *Succession) Close() { s.root.Signer().(*keyring.SigningKey).Destroy() }

// saveSuccession writes to the home what the roots have signed.
func (s *Succession) saveSuccession() error { return s.home.replaceFiles(s.newBundle) }

// newBundle returns the file with what the roots have signed, if that is news for the home. Certificates that are in the state
// directory alone do not count as known: the home may be copied without that directory.
func (s *Succession) newBundle() ([]disk.File, error) {
	bundle, err := s.home.readBundle()
	if err != nil {
		return nil, err
	}
	trust, err := s.home.parseBundle(bundle)
	if err != nil {
		return nil, err
	}
	return s.home.extendBundle(trust, s.Trust.Bundle())
}
