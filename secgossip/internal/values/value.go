// Package values stores the values of a cluster and exchanges them with other members. A value is a named text, such
// as the release that all hosts should run. Unlike an event, a value also reaches hosts that join or return later.
//
// A keeper, a node that may sign for the cluster, signs each value after it has verified the request of a client
// (keeper.go). Each host stores the value with the highest number for each name (store.go). The Exchange sends a
// digest of the stored values to random members, and a member with another digest opens a stream on which both
// send all their values (exchange.go).
package values

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// maxAhead is how far the number and the time of a value may be ahead of the cluster's time. Without a limit, one
// value could use up all numbers. The limit is wide, because all clocks of a cluster may have been ahead.
const maxAhead = 10 * 24 * time.Hour

// Value is a value whose signature was verified, with the credential of the keeper that signed it.
type Value struct {
	wire.SignedValue
	credential []byte
	keeper     *pki.Credential
}

// Verify verifies a value and the credential of its keeper. It refuses the value if the keeper was evicted, or if a
// trust list has invalidated the keeper or the client. It accepts the value of an evicted client: see IsClientRevoked.
func Verify(trust *pki.Trust, raw, credential []byte, now time.Time) (*Value, error) {
	signed, err := wire.ParseValue(raw)
	if err != nil {
		return nil, err
	}
	if latest := now.Add(maxAhead); signed.IssuedAt.After(latest) || signed.Number > uint64(latest.UnixMilli()) {
		return nil, fmt.Errorf("the time or the number of the value is more than %v ahead", maxAhead)
	}
	keeper, err := trust.VerifyFormer(credential, signed.IssuedAt)
	if err != nil {
		return nil, fmt.Errorf("keeper of the value: %w", err)
	}
	v, err := verifySignature(trust, signed, credential, keeper)
	switch {
	case err != nil:
		return nil, err
	case v.isKeeperRevoked(trust):
		return nil, fmt.Errorf("keeper %q of the value: %w", v.Keeper, pki.ErrRevoked)
	case v.isInvalidatedByTrustList(trust):
		return nil, fmt.Errorf("value: %w", pki.ErrNotListed)
	}
	return v, nil
}

// verifySignature checks that the credential belongs to a keeper and that this keeper signed the value.
func verifySignature(trust *pki.Trust, signed wire.SignedValue, credential []byte, keeper *pki.Credential) (*Value, error) {
	if keeper.Kind != pki.KindNode || !keeper.HasRole(pki.RoleKeeper) || string(keeper.Name) != signed.Keeper {
		return nil, errors.New("the signer of the value is not a keeper")
	}
	// Both names reach logs and the environment of handlers.
	_, err := pki.ParseName(signed.Client)
	if err := errors.Join(err, rpcauth.CheckEventName(signed.Name), signed.Verify(keeper.SigningKey, trust.Cluster())); err != nil {
		return nil, err
	}
	return &Value{signed, bytes.Clone(credential), keeper}, nil
}

// IsSet reports whether the name has a text. Hosts also store an unset value, so that no older value returns.
func (v *Value) IsSet() bool { return len(v.Text) > 0 }

// IsClientRevoked reports whether the client that set the value, or its token, was evicted.
func (v *Value) IsClientRevoked(trust *pki.Trust) bool {
	client := rpcauth.TokenIssuance(pki.Name(v.Client), v.ClientKey[:], v.Token, v.TokenSigner, v.TokenBegin)
	return trust.CheckIssuance(client) != nil
}

func (v *Value) isKeeperRevoked(trust *pki.Trust) bool {
	return errors.Is(trust.CheckIssuance(v.keeper.Issuance()), pki.ErrRevoked)
}

// isInvalidatedByTrustList reports whether a trust list has invalidated the client or the keeper of the value. A stolen keeper can
// name any client, so both are checked.
func (v *Value) isInvalidatedByTrustList(trust *pki.Trust) bool {
	_, err := trust.CheckList(pki.KindClient, pki.Name(v.Client), v.ClientKey[:], v.TokenSigner, rpcauth.TokenMark(v.Token))
	return err != nil || trust.CheckListed(v.keeper) != nil
}

// compareValues returns a positive number if a replaces b, which has the same name. The higher number wins, then the
// lower id. Two signatures of the same request are ordered by their time, so that a renewed signature spreads.
func compareValues(a, b wire.SignedValue) int {
	return cmp.Or(
		cmp.Compare(a.Number, b.Number), bytes.Compare(b.ID[:], a.ID[:]),
		a.IssuedAt.Compare(b.IssuedAt), bytes.Compare(b.Digest[:], a.Digest[:]))
}

// EncodeItems returns values in the form in which hosts send them: each signed value, followed by its keeper's credential.
func EncodeItems(values ...*Value) (items [][]byte) {
	for _, v := range values {
		items = append(items, v.Raw, v.credential)
	}
	return items
}
