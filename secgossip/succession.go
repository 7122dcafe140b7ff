package secgossip

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/memberlist"
)

// One root takes the place of another by certificates, which members tell each other on every stream, as they
// do those of issuers. So that nobody has to wait for the next stream, a node that hears of one calls a few
// others.

// rootChangeFanout is how many members a node calls then. With three, a thousand have heard after five rounds.
const rootChangeFanout = 3

// TakeRoots takes in what roots of this cluster have signed about each other and for issuers, in DER, and
// tells the others. Nobody need be believed for it but the roots. The error says what was not taken.
func (n *Node) TakeRoots(certificates [][]byte) error {
	var problems []error
	for i, raw := range certificates {
		if _, err := n.config.Trust.AddIssuer(raw, n.config.now()); err != nil {
			problems = append(problems, fmt.Errorf("certificate %d: %w", i+1, err))
		}
	}
	n.rejoin.Save() // a backup may come sooner than the next time
	n.signalRootChange()
	return errors.Join(problems...)
}

// signalRootChange has a few members called, unless that is about to happen.
func (n *Node) signalRootChange() {
	select {
	case n.rootChanges <- struct{}{}:
	default:
	}
}

// spreadRootChanges calls members whenever there is news of a root.
func (n *Node) spreadRootChanges(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.rootChanges:
		}
		n.transport.CutOffRevoked() // of a root that was replaced not everything counts any more
		for _, p := range n.members.Random(rootChangeFanout) {
			// Who is not reached hears of it from others.
			_, _ = n.transport.Sync(ctx, memberlist.Address{Name: string(p.Name)})
		}
	}
}
