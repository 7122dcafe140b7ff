package secgossip

import (
	"context"
	"slices"

	"github.com/secgossip/secgossip/secgossip/internal/epochs"
)

// Verb is the kind of a revocation.
type Verb = epochs.Verb

// VerbEvict revokes the certificates that were issued so far. VerbBan also revokes future certificates.
// VerbUnban ends a ban, but certificates from before the unban stay revoked.
const (
	VerbEvict = epochs.VerbEvict
	VerbBan   = epochs.VerbBan
	VerbUnban = epochs.VerbUnban
)

// RevocationRequest is a request to revoke an identity. It has these fields:
//
//	Verb   Verb
//	Client bool      the identity is a client, not a node
//	Name   string
//	Reason string    up to 64 bytes; default: "operator"
//	Key    [32]byte  Ed25519 key of the identity; if zero, the key of the named node, or else only the name
//	Before time.Time for VerbEvict: certificates issued at or after this time stay valid; default: now
//
//	SparesReserve bool the request fails if it needs the reserve of the list of revocations
type RevocationRequest = epochs.RevocationRequest

// Revocation describes a revoked identity, as a keeper has signed it. It has these fields:
//
//	Verb   Verb
//	Client bool
//	Name   string
//	Key    [32]byte  Ed25519 key of the identity; zero if only the name is revoked
//	Before time.Time certificates issued before this time are revoked; the year 9999 for a ban
//	Keeper string
//	Issued time.Time
//	Reason string
type Revocation = epochs.Revocation

// Revoked is the result of a revocation. It has these fields:
//
//	Revocations []Revocation
//	Confirmed   []string     nodes that have confirmed the revocations and have the new epoch, including this node
//	Missing     []string     members that have not confirmed the revocations, or do not use the new epoch
//	Epoch       uint64       the new epoch
//	Fingerprint string
type Revoked = epochs.RevokeResult

// ErrRevoke is returned if an identity cannot be revoked or unbanned as requested.
var ErrRevoke = epochs.ErrRevoke

// Revoke revokes an identity or ends a ban. It saves the revocation, sends it to all members, and starts a
// new epoch that the revoked identity does not receive.
//
// After ErrNotKeeper, ErrRevoke, ErrRevocations or a local disk error, nothing has changed. After any other
// error, the revocation is valid, and the new epoch follows automatically.
func (n *Node) Revoke(ctx context.Context, request RevocationRequest) (Revoked, error) {
	return n.RevokeAll(ctx, []RevocationRequest{request})
}

// RevokeAll is like Revoke for several identities, with one new epoch. A refused request does not stop the
// others, and is missing from the result. If all requests are refused, the error contains the reasons.
func (n *Node) RevokeAll(ctx context.Context, requests []RevocationRequest) (Revoked, error) {
	done, err := n.rotator.RevokeAll(ctx, requests)
	return n.correctRevokeResult(done), err
}

// TakeRevocations is like Revoke, for revocations that SavedState.RevokeByRoot has signed. If this node is not a
// keeper, it waits up to 20 seconds for a keeper's confirmation. The result then names no epoch, and Confirmed lists
// only keepers. A keeper starts the new epoch automatically. TakeRevocations returns ErrRevoke if the saved state
// lacked a revocation that would end with the revoked keeper.
func (n *Node) TakeRevocations(ctx context.Context, signed [][]byte) (Revoked, error) {
	if n.isClosed() {
		return Revoked{}, ErrClosed
	}
	if err := n.checkNothingIsCancelled(signed); err != nil {
		return Revoked{}, err
	}
	done, err := n.rotator.ApplyRootRevocations(ctx, signed)
	return n.correctRevokeResult(done), err
}

// correctRevokeResult corrects the lists of members in the result of a revocation. It adds vanished temporary
// hosts to Missing, because a rotation ignores them. Such a host may only be partitioned, and then still
// accepts the revoked identity.
func (n *Node) correctRevokeResult(done Revoked) Revoked {
	if done.Epoch > 0 {
		done.Missing = append(done.Missing, n.members.VanishedNames()...)
		slices.Sort(done.Missing)
		done.Missing = slices.Compact(done.Missing)
	}
	return done
}

// Revocations lists the revoked identities. Revocations by the root key come first, and each group is sorted
// oldest first.
func (n *Node) Revocations() []Revocation { return epochs.ExportRevocations(n.revocations.List()) }
