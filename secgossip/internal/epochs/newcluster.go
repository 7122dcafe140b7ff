package epochs

import (
	"crypto"
	"errors"
	"fmt"
	"time"

	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Founder is the first keeper of a cluster.
type Founder struct {
	Name       pki.Name
	Credential []byte
	SigningKey crypto.Signer
}

// NewClusterKeyring creates the keyring of a new cluster. The keyring holds the secret for connection
// preambles, and epoch 1 as the primary, with statements signed by founder.
func NewClusterKeyring(founder Founder, trust *pki.Trust, now time.Time) (*keyring.Keyring, error) {
	knock, err := keyring.NewSecret()
	if err != nil {
		return nil, err
	}
	secret, err := keyring.NewSecret()
	if err != nil {
		knock.Destroy()
		return nil, err
	}
	ring := keyring.New(knock)
	if err := installFirstEpoch(ring, secret, founder, trust, now); err != nil {
		secret.Destroy()
		ring.Destroy()
		return nil, err
	}
	return ring, nil
}

// CheckKeyring returns pki.ErrForeign if the keyring holds an epoch of another cluster. Decrypting the file
// does not prove this, because two clusters may use the same passphrase.
//
// The check relies on the signature of a statement, which covers the cluster ID. It does not verify the
// keeper's credential, because the issuer may be unknown and the credential may have expired.
func CheckKeyring(ring *keyring.Keyring, trust *pki.Trust) error {
	for _, info := range ring.List() {
		epoch, _ := ring.Get(info.Number)
		if len(epoch.Statement) == 0 {
			continue // the first epoch of a cluster may have no statements
		}
		if err := checkCluster(epoch.Statement, trust.Cluster()); err != nil {
			return fmt.Errorf("epoch %d is %w: %w", info.Number, pki.ErrForeign, err)
		}
	}
	return nil
}

// checkCluster verifies that the first statement of an epoch was signed for cluster.
func checkCluster(statements []byte, cluster pki.ClusterID) error {
	pairs, err := wire.BatchStatements.Parse(statements)
	if err != nil || len(pairs) < 2 {
		return errors.Join(errors.New("its statements are malformed"), err)
	}
	signed, err := wire.ParseStatement(pairs[0])
	if err != nil {
		return err
	}
	key, err := pki.ClaimedKey(pairs[1])
	if err != nil {
		return err
	}
	return signed.Verify(key, cluster)
}

func installFirstEpoch(
	ring *keyring.Keyring, secret *keyring.Secret, founder Founder, trust *pki.Trust, now time.Time,
) error {
	statement := wire.Statement{
		Number:     1,
		Commitment: secret.Commitment(),
		Keeper:     string(founder.Name),
		IssuedAt:   now,
		Reason:     "init",
	}
	var pairs [][]byte
	for _, action := range []wire.Action{wire.ActionInstall, wire.ActionUse} {
		statement.Action = action
		signed, err := signAndVerify(trust, founder.SigningKey, founder.Credential, statement)
		if err != nil {
			return err
		}
		pairs = append(pairs, signed.Raw, signed.Credential)
	}
	body, err := wire.BatchStatements.Append(nil, pairs)
	if err != nil {
		return err
	}
	if err := ring.Install(keyring.Epoch{Number: 1, Created: now, Statement: body, Secret: secret}); err != nil {
		return err
	}
	return ring.Use(1)
}
