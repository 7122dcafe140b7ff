package secgossip

import (
	"time"

	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/epochs"
	"github.com/secgossip/secgossip/secgossip/internal/members"
)

// NewClusterKeyring creates the keyring of a new cluster. It contains the secret for connection preambles, and epoch 1
// with the signed statements of the founding keeper.
func NewClusterKeyring(founder Identity, trust *pki.Trust, now time.Time) (*keyring.Keyring, error) {
	return epochs.NewClusterKeyring(epochs.Founder{
		Name: founder.Name, Credential: founder.Credential, SigningKey: founder.Signing,
	}, trust, now)
}

// CheckKeyring returns pki.ErrForeign if an epoch in the keyring does not belong to this cluster. Decrypting
// a keyring does not prove that, because two clusters may share a passphrase.
func CheckKeyring(ring *keyring.Keyring, trust *pki.Trust) error {
	return epochs.CheckKeyring(ring, trust)
}

var (
	// ErrUnwritten is returned if the keyring cannot be written. Nothing has changed then, because a node
	// never uses an epoch that a crash could lose.
	ErrUnwritten = epochs.ErrUnwritten

	// ErrClock is returned if the host's clock differs too much from the other members' clocks to start an
	// epoch. They would reject its statements. Set the clock.
	ErrClock = members.ErrWrongClock

	// ErrRevocations is returned if the cluster's list of revocations is full.
	ErrRevocations = epochs.ErrRevocations
)
