package epochs

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
)

// must fails the test on an error.
func must[T any](v T, err error) func(t testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// now is the fixed time of all tests. issuedAt is when all test identities were issued.
var (
	now      = time.Date(2026, 11, 23, 15, 4, 5, 0, time.UTC)
	issuedAt = now.Add(-3 * MaxPartitionDuration)
)

// cluster holds the certificate authorities of a test cluster: the root CA and the issuer of the first
// keeper.
type cluster struct {
	t            *testing.T
	root, issuer *pki.Authority
}

// identity holds the name, private key and credential of a test node.
type identity struct {
	name       string
	key        ed25519.PrivateKey
	credential []byte
}

// keyOf derives a deterministic private key from a name.
func keyOf(name string) ed25519.PrivateKey {
	seed := sha256.Sum256([]byte(name))
	return ed25519.NewKeyFromSeed(seed[:])
}

func newCluster(t *testing.T, name pki.Name) *cluster {
	t.Helper()
	root, issuer := keyOf("root of "+string(name)), keyOf("issuer of "+string(name))
	trust := must(pki.ParseBundle(pki.EncodeCertificates([][]byte{must(pki.NewRoot(name, root, issuedAt))(t)})))(t)
	c := &cluster{t: t, root: must(pki.NewRootAuthority(root, trust))(t)}
	der := must(c.root.Issuer("first", issuer.Public().(ed25519.PublicKey), issuedAt))(t)
	c.issuer = must(pki.NewAuthority(must(x509.ParseCertificate(der))(t), issuer, trust))(t)
	return c
}

// node returns a new node identity that the issuer has signed.
func (c *cluster) node(name string, roles ...pki.Role) identity {
	c.t.Helper()
	return c.signedBy(c.issuer, name, roles...)
}

func (c *cluster) keeper(name string) identity { return c.node(name, pki.RoleKeeper) }

func (c *cluster) signedBy(authority *pki.Authority, name string, roles ...pki.Role) identity {
	c.t.Helper()
	return c.issuedFor(30*24*time.Hour, authority, name, roles...)
}

func (c *cluster) issuedFor(life time.Duration, authority *pki.Authority, name string, roles ...pki.Role) identity {
	c.t.Helper()
	key := keyOf(name)
	issued := must(authority.Node(pki.NodeRequest{
		Name: pki.Name(name), SigningKey: key.Public().(ed25519.PublicKey), AgreementKey: [32]byte{9}, Roles: roles, Life: life,
	}, issuedAt))(c.t)
	return identity{name, key, issued.Credential}
}

// trust returns a new trust store with the root CA and the issuer.
func (c *cluster) trust() *pki.Trust {
	c.t.Helper()
	trust := must(pki.ParseBundle(c.root.Trust().Bundle()))(c.t)
	must(trust.AddIssuer(c.issuer.Certificate(now).Raw, now))(c.t)
	return trust
}

// revocations returns an empty Revocations.
func (c *cluster) revocations() *Revocations { return c.revocationsWith(slog.New(slog.DiscardHandler)) }

func (c *cluster) revocationsWith(logger *slog.Logger) *Revocations {
	c.t.Helper()
	trust := c.trust()
	r := NewRevocations(RevocationsConfig{Trust: trust, Logger: logger, Clock: fixedClock(now)})
	trust.SetRevoked(r.Revoked)
	return r
}

// keyring creates a keyring file in folder, with epoch 1 as the primary.
func (c *cluster) keyring(folder string) (*keyring.File, *keyring.Locker) {
	c.t.Helper()
	founder := c.keeper("founder")
	ring := must(NewClusterKeyring(Founder{pki.Name(founder.name), founder.credential, founder.key}, c.trust(), now))(c.t)
	c.t.Cleanup(ring.Destroy)
	locker := must(keyring.NewMachineLocker(filepath.Join(c.t.TempDir(), "unlock.key")))(c.t)
	c.t.Cleanup(locker.Destroy)
	return must(keyring.CreateFile(filepath.Join(folder, "keyring"), locker, ring))(c.t), locker
}

// epochs returns a new Ledger that uses file.
func (c *cluster) epochs(file *keyring.File) *Ledger {
	return NewLedger(file, c.revocations())
}

// shuffleMessages shuffles pairs and splits them into messages of one or more pairs.
func shuffleMessages(random *rand.Rand, pairs [][][]byte) (messages [][][]byte) {
	for _, i := range random.Perm(len(pairs)) {
		if len(messages) == 0 || random.IntN(2) == 0 {
			messages = append(messages, nil)
		}
		last := len(messages) - 1
		messages[last] = append(messages[last], pairs[i]...)
	}
	return messages
}

// fixedClock is a cluster clock that stands still.
type fixedClock time.Time

func (c fixedClock) Cluster() time.Time { return time.Time(c) }
