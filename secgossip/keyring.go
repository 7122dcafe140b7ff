package secgossip

import (
	"time"

	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/clock"
	"github.com/secgossip/secgossip/secgossip/internal/ledger"
)

// Found makes the keyring of a new cluster: a knock secret, and epoch 1 in use,
// with the statements of the keeper that founds it.
func Found(founder Identity, trust *pki.Trust, now time.Time) (*keyring.Keyring, error) {
	return ledger.NewClusterKeyring(ledger.Founder{Name: founder.Name, Credential: founder.Credential, Signing: founder.Signing}, trust, now)
}

// CheckKeyring reports pki.ErrForeign when an epoch of a keyring was not announced in
// this cluster: two hosts may be opened by one passphrase and be of two clusters.
func CheckKeyring(ring *keyring.Keyring, trust *pki.Trust) error {
	return ledger.CheckKeyring(ring, trust)
}

var (
	// ErrUnwritten says that the keyring cannot be written, so nothing has changed: an
	// epoch that a crash would take away is used by nobody.
	ErrUnwritten = ledger.ErrUnwritten

	// ErrClock says that this host's clock is too far from the others' to begin an epoch: its
	// statements would be from the future, or too old. Set the clock.
	ErrClock = clock.ErrWrong

	// ErrRevocations says that the cluster cannot hold another revocation.
	ErrRevocations = ledger.ErrRevocations
)
