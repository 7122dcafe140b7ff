package members

import (
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// If this host was off for weeks, the saved records contain expired certificates, and the roster rejects them.
// The nodes may have renewed their certificates and still use the same addresses. The Finder therefore tries
// these former addresses, and also the former addresses of this node, which another member may have now.

const (
	// maxFormerAddressPause is the maximum pause between two attempts to find a member at former addresses.
	maxFormerAddressPause = time.Minute

	// formerAddressesPerAttempt is the maximum number of former addresses per attempt, because each address
	// may take seconds.
	formerAddressesPerAttempt = 4
)

// isUnverified reports whether a record was rejected only because of an unknown signer or the validity period
// of its certificate.
func isUnverified(err error) bool {
	return errors.Is(err, pki.ErrUnknownSigner) || errors.Is(err, pki.ErrExpired) || errors.Is(err, pki.ErrNotYetValid)
}

// admitExpiredRecord accepts the record of a node whose certificate has expired while the node was away. The
// node can still renew its certificate and return, so it counts as a member that is down. If the certificate
// expired at least pki.ReturnTime ago, or the roster has a record with that name, admitExpiredRecord returns
// its argument `expired`.
func (l *List) admitExpiredRecord(raw []byte, expired error) error {
	r, err := wire.ParseRecord(raw)
	if err != nil || l.config.Roster.Get(pki.Name(r.Name)) != nil {
		return expired
	}
	credential, err := pki.InspectCredential(r.Credential) // Admit verifies the credential
	if err != nil || l.config.Now().Sub(credential.NotAfter) >= pki.ReturnTime {
		return expired
	}
	_, err = l.config.Roster.Admit(raw, credential.NotAfter)
	return err
}

// retryUnverifiedRecordsLocked passes the unverified records to the roster again, which may accept them now, for
// example after a clock correction. The accepted nodes become expected members.
func (f *Finder) retryUnverifiedRecordsLocked() {
	f.unverifiedRecords = slices.DeleteFunc(f.unverifiedRecords, func(raw []byte) bool {
		p, err := f.config.Roster.Admit(raw, f.config.Now())
		if err == nil {
			f.members.states.expectMember(string(p.Name))
		}
		return !isUnverified(err)
	})
}

func (f *Finder) retryUnverifiedRecords() {
	f.saveMu.Lock()
	defer f.saveMu.Unlock()
	f.retryUnverifiedRecordsLocked()
}

func (f *Finder) hasUnverified() bool {
	f.saveMu.Lock()
	defer f.saveMu.Unlock()
	return len(f.unverifiedRecords) > 0
}

// sampleFormerAddresses returns up to formerAddressesPerAttempt random former addresses.
func (f *Finder) sampleFormerAddresses() []netip.AddrPort {
	all := slices.Clone(f.formerAddresses)
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all[:min(len(all), formerAddressesPerAttempt)]
}
