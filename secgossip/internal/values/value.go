// Package values stores the values of a cluster and exchanges them with other members. A value is a named text, such
// as the release that all hosts should run. Unlike an event, a value also reaches hosts that join or return later.
//
// A keeper, a node that may sign for the cluster, signs each value after it has verified the request of a client
// (keeper.go). Each host stores the value with the highest number for each name (store.go). The Exchange sends a
// digest of the stored values to random members, and a member with another digest opens a stream (exchange.go). On
// that stream, both send the values that the other lacks (sync.go).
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

const (
	// maxAhead is how far the time of a signature may be ahead of the cluster time.
	maxAhead = 10 * 24 * time.Hour

	// maxNumberAhead is how far the number of a value may be ahead of the cluster's time. Without a limit, one value
	// could use up all numbers. The limit is wide, because the numbers of a name never decrease after a wrong clock.
	maxNumberAhead = 100 * 365 * 24 * time.Hour
)

// Value is a value whose signature was verified, with the credential of the keeper that signed it.
type Value struct {
	wire.SignedValue
	credential []byte
	keeper     *pki.Credential
}

// Verify verifies a value and the credential of its keeper. It refuses the value if the keeper was evicted, or if a
// trust list has invalidated the keeper or the client. It accepts the value of an evicted client: see IsClientRevoked.
func Verify(trust *pki.Trust, raw, credential []byte, now time.Time) (*Value, error) {
	v, err := verifyKeepingStranded(trust, raw, credential, now)
	if err != nil {
		return nil, err
	}
	return v, nil
}

// verifyKeepingStranded is like Verify, but returns a stranded value together with its error. Such a value has
// correct signatures, but an eviction or a new root key has invalidated its signer.
func verifyKeepingStranded(trust *pki.Trust, raw, credential []byte, now time.Time) (*Value, error) {
	signed, err := wire.ParseValue(raw)
	if err != nil {
		return nil, err
	}
	if signed.IssuedAt.After(now.Add(maxAhead)) || signed.Number > uint64(now.Add(maxNumberAhead).UnixMilli()) {
		return nil, errors.New("the time or the number of the value is too far ahead")
	}
	keeper, signerErr := trust.VerifyFormer(credential, signed.IssuedAt)
	if signerErr != nil {
		signerErr = fmt.Errorf("keeper of the value: %w", signerErr)
	}
	if keeper == nil || errors.Is(signerErr, pki.ErrNotListed) {
		return nil, signerErr
	}
	v, err := verifySignature(trust, signed, credential, keeper)
	switch {
	case err != nil:
		return nil, err
	case v.isInvalidatedByTrustList(trust):
		return nil, fmt.Errorf("value: %w", pki.ErrNotListed)
	case v.isKeeperRevoked(trust):
		return v, fmt.Errorf("keeper %q of the value: %w", v.Keeper, pki.ErrRevoked)
	case !trust.IsKeeper(keeper): // a stolen issuing key can give the keeper role to any node
		return nil, fmt.Errorf("role of keeper %q of the value: %w", v.Keeper, pki.ErrNotListed)
	}
	return v, signerErr
}

// verifySignature checks that the credential belongs to a keeper and that this keeper signed the value.
func verifySignature(
	trust *pki.Trust, signed wire.SignedValue, credential []byte, keeper *pki.Credential,
) (*Value, error) {
	if keeper.Kind != pki.KindNode || !keeper.HasRole(pki.RoleKeeper) || string(keeper.Name) != signed.Keeper {
		return nil, errors.New("the signer of the value is not a keeper")
	}
	// Both names reach logs and the environment of handlers.
	_, err := pki.ParseName(signed.Client)
	if err := errors.Join(err, rpcauth.CheckEventName(signed.Name),
		signed.Verify(keeper.SigningKey, trust.Cluster())); err != nil {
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

// isInvalidatedByTrustList reports whether a trust list has invalidated the client or the keeper of the value. A stolen
// keeper can name any client, so both are checked.
func (v *Value) isInvalidatedByTrustList(trust *pki.Trust) bool {
	_, err := trust.CheckList(pki.KindClient, pki.Name(v.Client),
		v.ClientKey[:], v.TokenSigner, rpcauth.TokenMark(v.Token))
	return err != nil || trust.CheckListed(v.keeper) != nil
}

// isNewerThan reports whether v replaces other, which has the same name or is nil.
func (v *Value) isNewerThan(other *Value) bool {
	return other == nil || compareValues(v.SignedValue, other.SignedValue) > 0
}

// compareValues returns a positive number if a replaces b, which has the same name. The higher number wins, then the
// lower id. Two signatures of the same request are ordered by their time, so that a renewed signature spreads.
func compareValues(a, b wire.SignedValue) int {
	return cmp.Or(
		cmp.Compare(a.Number, b.Number), bytes.Compare(b.ID[:], a.ID[:]),
		a.IssuedAt.Compare(b.IssuedAt), bytes.Compare(b.Digest[:], a.Digest[:]))
}

// EncodeItems returns values in the form in which hosts send them: each signed value, followed by
// its keeper's credential.
func EncodeItems(values ...*Value) (items [][]byte) {
	for _, v := range values {
		items = append(items, v.Raw, v.credential)
	}
	return items
}
