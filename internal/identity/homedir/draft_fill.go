package homedir

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// fillNode writes the files of a new node. The keyring has no epoch keys yet, because the node fetches them
// when it joins.
func (d draftHome) fillNode(signing *keyring.SigningKey, agreement *keyring.AgreementKey, got *IssuedIdentity) error {
	if err := os.MkdirAll(d.filePath("node"), 0o700); err != nil {
		return err
	}
	locker, err := keyring.NewMachineLocker(d.filePath(fileUnlock))
	if err != nil {
		return err
	}
	defer locker.Destroy()
	knock, err := keyring.SecretFrom(got.PreambleSecret)
	if err != nil {
		return err
	}
	ring := keyring.New(knock)
	defer ring.Destroy()
	if _, err := keyring.CreateFile(d.filePath(fileKeyring), locker, ring); err != nil {
		return err
	}
	if err := d.writeNode(locker, signing, agreement,
		&pki.Issued{Chain: got.Chain, Credential: got.Credential}); err != nil {
		return err
	}
	return errors.Join(d.writeNodeTrustLists(got.TrustLists), d.writeCommonFiles(got.Bundle, got.Config))
}

// fillClient writes the files of a client, except its key.
func (d draftHome) fillClient(got *IssuedIdentity) error {
	return errors.Join(
		d.writeClient(got.Chain, rpcauth.TokenText(got.Token), got.RPCAddr),
		d.writeFile(fileBundle, got.Bundle, 0o644),
		d.Client().writeClientTrustLists(got.Bundle, got.TrustLists),
	)
}

// unpackIdentity writes p to a draft, and checks that an agent or a client could load the result.
func (d draftHome) unpackIdentity(p *Packed, order InstallOptions, now time.Time) (got Installation, err error) {
	if err := p.writeTo(d); err != nil {
		return got, err
	}
	if !p.HasNode() && order.RPCAddr != "" {
		for _, name := range []string{fileClientRPC, fileClientAgents, fileFurtherAgents} {
			_ = os.Remove(d.filePath(name)) // each is optional
		}
		if err := d.writeAgentAddress(order.RPCAddr); err != nil {
			return got, err
		}
	}
	got, err = d.loadUnpacked(p, now)
	if errors.Is(err, pki.ErrExpired) && !p.HasNode() {
		return got, d.explainExpiredSecret(p, err, now)
	}
	if err != nil {
		return got, unusableInputError(err)
	}
	if order.Name != "" && order.Name != got.Name {
		return got, problem.New(
			fmt.Errorf("%w: the input is for %q, not for %q", pki.ErrMismatch, got.Name, order.Name),
			"nothing was changed; leave out --node")
	}
	if !p.HasNode() {
		return got, nil
	}
	if p.IsKeeper() && order.IsKeyringInMemory {
		return got, refuseMemoryOnlyKeeper(&pki.Credential{Roles: []pki.Role{pki.RoleKeeper}})
	}
	return got, d.writeNodeSettings(order.Config)
}

// explainExpiredSecret returns the error for a packed client that has expired. It omits the path of the draft, which
// the user never sees.
func (d draftHome) explainExpiredSecret(p *Packed, err error, now time.Time) error {
	token, tokenErr := p.ClientToken()
	if tokenErr != nil || now.Before(token.NotAfter) { // a certificate of its keeper or of the root key has expired
		return unusableInputError(err)
	}
	err = fmt.Errorf("the secret of %q expired at %s (now: %s)%.0w",
		token.Subject, scalar.FormatDate(token.NotAfter), scalar.FormatDate(now), err)
	return problem.New(err, "{}", d.HintAfterExpiry(
		problem.Do("run {} on the laptop, and replace the secret with its output", problem.SecretCommand)))
}

// loadUnpacked loads the client, the node and the issuing key of a draft, if p has them.
func (d draftHome) loadUnpacked(p *Packed, now time.Time) (got Installation, err error) {
	got.HasNewClient = !p.HasNode() || p.hasFile(fileClientCert)
	if got.HasNewClient {
		c, err := d.Client().Load(now)
		if err != nil {
			return got, err
		}
		defer c.Key.Destroy()
		got.Name, got.Cluster = c.Name, c.Trust.ClusterName()
		if err := c.CheckToken(now); err != nil || !p.HasNode() {
			return got, err
		}
	}
	own := Unlock{IdentityFile: d.filePath(fileUnlock)} // ignores a systemd credential of this host
	n, err := d.Node().Load(own, now)
	if err != nil {
		return got, err
	}
	defer n.Destroy()
	got.Name, got.Cluster = n.Identity.Name, n.Trust.ClusterName()
	if !p.IsKeeper() {
		return got, nil
	}
	issuer, err := d.CA().LoadIssuer(own, n.Trust)
	if err == nil {
		destroyKey(issuer)
	}
	return got, err
}
