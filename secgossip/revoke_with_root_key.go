package secgossip

import (
	"cmp"
	"crypto/ed25519"
	"fmt"
	"slices"
	"time"

	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/epochs"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// All keepers have equal rights. So an attacker who controls a keeper can evict the other keepers, and
// backdate these evictions. To overrule them, the root key certifies a one-time keeper, whose key is
// destroyed after signing. Its revocations take precedence over those of all other keepers.

// RevokeByRoot uses the root key to sign the revocations that evict, ban or unban a node. Pass them to
// Node.TakeRevocations.
//
// The revocations that an evicted keeper has signed become invalid, so RevokeByRoot signs them again. It omits
// revocations against other keepers, because an attacker who controls a keeper evicts the other keepers first.
// valid holds the names of these keepers. After the theft of a keeper, use PlanRecovery instead.
func (k *SavedState) RevokeByRoot(root *pki.Authority, order RevocationRequest, now time.Time) (signed [][]byte, valid []string, err error) {
	refused := func(what string) ([][]byte, []string, error) { return nil, nil, fmt.Errorf("%w: %s", ErrRevoke, what) }
	if !root.IsRoot() || order.Client || !slices.Contains([]Verb{VerbEvict, VerbBan, VerbUnban}, order.Verb) {
		return refused("this needs the root key and an order to evict, ban or unban a node")
	}
	if _, err := pki.ParseName(order.Name); err != nil {
		return refused(err.Error())
	}
	template := wire.Revocation{
		Subject: wire.Subject{Kind: wire.KindNode, Name: order.Name}, Verb: wire.VerbEvict, IssuedBefore: now, IssuedAt: now,
		Reason: cmp.Or(order.Reason, "operator"),
	}
	switch order.Verb {
	case VerbBan:
		template.Verb, template.IssuedBefore = wire.VerbBan, wire.Forever
	case VerbUnban:
		signed, err = k.unbanByRoot(root, template, now)
		return signed, nil, err
	}
	keys := make(map[[32]byte]bool)
	for _, r := range k.nodes {
		if own, err := k.trust.ReadVerified(r.Credential); err == nil && r.Name == order.Name {
			keys[[32]byte(own.SigningKey)] = true
		}
	}
	var all []wire.Revocation
	for _, held := range k.revocations.List() {
		switch {
		case held.Subject.Kind == wire.KindNode && held.Subject.Name == order.Name:
			keys[held.Subject.Key] = true
		case held.Keeper != order.Name:
		case held.Subject.Kind == wire.KindNode && k.knownAsKeeper(held.Subject.Name):
			valid = append(valid, held.Subject.Name)
		default:
			all = append(all, held.Revocation)
		}
	}
	if len(keys) == 0 {
		keys[[32]byte{}] = true // no key is known, so revoke the name
	}
	for key := range keys {
		one := template
		one.Key = key
		all = append(all, one)
	}
	signed, err = k.signWithOneTimeKeeper(root, all, now)
	return signed, valid, err
}

// unbanByRoot signs an unban for each ban of the node in template.
func (k *SavedState) unbanByRoot(root *pki.Authority, template wire.Revocation, now time.Time) ([][]byte, error) {
	var all []wire.Revocation
	for _, held := range k.revocations.ByName(wire.KindNode, template.Name) {
		if held.IssuedBefore.After(now) {
			template.Subject, template.Verb = held.Subject, wire.VerbUnban
			all = append(all, template)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%w: no ban of %q is known here", ErrRevoke, template.Name)
	}
	return k.signWithOneTimeKeeper(root, all, now)
}

// knownAsKeeper reports whether a node of this name has, or had, an issuing CA.
func (k *SavedState) knownAsKeeper(name string) bool {
	return slices.ContainsFunc(k.trust.Authorities(), func(one pki.Description) bool { return one.Class == "issuer" && string(one.Name) == name })
}

// signWithOneTimeKeeper certifies a new keeper with the root key, signs revocations with it, and destroys its
// key. It returns pairs of revocation and credential.
func (k *SavedState) signWithOneTimeKeeper(root *pki.Authority, all []wire.Revocation, now time.Time) (signed [][]byte, err error) {
	key, err := keyring.NewSigningKey()
	if err != nil {
		return nil, err
	}
	defer key.Destroy()
	agreement, err := keyring.NewAgreementKey()
	if err != nil {
		return nil, err
	}
	defer agreement.Destroy()
	name := pki.Name(epochs.RootKeeper)
	if slices.ContainsFunc(all, func(r wire.Revocation) bool { return r.Name == string(name) }) {
		name = epochs.FallbackRootKeeperName // a keeper cannot revoke its own name
	}
	life := pki.MinLife
	for i := range all {
		one := &all[i]
		one.Keeper, one.IssuedAt = string(name), now // the signer's credential is not valid earlier
		for _, held := range k.revocations.List() {
			if held.Subject == one.Subject && !one.IssuedAt.After(held.IssuedAt) {
				one.IssuedAt = held.IssuedAt.Add(time.Millisecond)
			}
		}
		life = max(life, one.IssuedAt.Sub(now)+pki.MinLife) // the credential must be valid at IssuedAt
	}
	issued, err := root.Node(pki.NodeRequest{
		Name: name, SigningKey: key.Public().(ed25519.PublicKey), AgreementKey: agreement.Public(), Roles: []pki.Role{pki.RoleKeeper}, Life: life,
	}, now)
	if err != nil {
		return nil, err
	}
	for _, one := range all {
		raw, err := wire.SignRevocation(key, k.trust.Cluster(), one)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrRevoke, err)
		}
		signed = append(signed, raw, issued.Credential)
	}
	return signed, nil
}
