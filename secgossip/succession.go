package secgossip

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/internal/limit/pace"
)

// The root key is replaced through certificates, which members exchange on every stream, like the
// certificates of issuers. A node that receives such a certificate opens streams to a few members at once, so
// that the change spreads quickly.

// rootChangeFanout is the number of members that a node contacts after a change of the root key. Five rounds
// of three reach a thousand members.
const rootChangeFanout = 3

// TakeRoots adds DER certificates that the cluster's root keys have signed for each other or for issuers, and
// sends them to the members. Each certificate is verified against the trusted roots, so the source need not
// be trusted. The error lists the rejected certificates.
func (n *Node) TakeRoots(certificates [][]byte) error {
	if n.isClosed() {
		return ErrClosed
	}
	var problems []error
	for i, raw := range certificates {
		if _, err := n.config.Trust.AddIssuer(raw, n.config.now()); err != nil {
			problems = append(problems, fmt.Errorf("certificate %d: %w", i+1, err))
		}
	}
	n.rejoin.Save() // save now, because a backup may precede the periodic save
	n.signalRootChange()
	return errors.Join(problems...)
}

// signalRootChange wakes spreadRootChanges, unless a signal is already pending.
func (n *Node) signalRootChange() { pace.WakeLoop(n.rootChanges) }

// spreadRootChanges syncs with a few members after each new root certificate or trust list, until ctx ends.
func (n *Node) spreadRootChanges(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.rootChanges:
		}
		n.transport.CutOffRevoked() // some certificates of a replaced root key are no longer valid
		for _, p := range n.members.RandomPeers(rootChangeFanout) {
			// A member that is not reached learns of the change from other members.
			_, _ = n.transport.Sync(ctx, memberlist.Address{Name: string(p.Name)})
		}
	}
}
