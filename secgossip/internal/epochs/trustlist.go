package epochs

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// SpreadResult holds the names of the members, grouped by whether they have received a trust list.
type SpreadResult struct {
	Confirmed []string // members that have the list, including this node
	Older     []string // members whose version ignores trust lists
	Missing   []string // members that were not reached
}

// SpreadTrustList syncs with the named members until all hold the trust lists of this node, or until ctx ends. It
// also returns if no further member has confirmed for the duration patience. It does not wait for members whose version
// ignores trust lists. Each sync begins with the exchange of trust lists.
func (r *Rotator) SpreadTrustList(ctx context.Context, names []string, patience time.Duration) (spread SpreadResult) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	giveUp := time.AfterFunc(patience, cancel)
	defer giveUp.Stop()
	begin := time.Now()
	confirm := func(ctx context.Context, p *guard.Peer) error {
		syncOne := r.dialAndSync
		if time.Since(begin) > syncTimeout {
			syncOne = r.syncWith // a stream that the member opens counts from now on; see below
		}
		err := syncOne(ctx, p)
		if err == nil {
			giveUp.Reset(patience)
		}
		return err
	}
	synced := map[pki.Name]bool{r.config.Name: true}
	for round := 0; ; round++ {
		var live, absent []*guard.Peer
		spread = SpreadResult{}
		for _, name := range slices.Sorted(slices.Values(names)) {
			p := r.config.Roster.Get(pki.Name(name))
			// An attacker who stole a keeper's key may have enrolled another host under a member's name. The roster
			// holds the revoked record of that host until the real member connects, so ignore the record.
			if p != nil && r.config.Roster.IsRevoked(p) {
				p = nil
			}
			// This node cannot dial a member behind NAT, so a sync that the member has opened counts too. The
			// sync must end more than syncTimeout after begin. Otherwise it may have started before this node
			// had the list.
			if p != nil && r.transport.PeerStatus(p).StateTime.Sub(begin) > syncTimeout {
				synced[p.Name] = true
			}
			switch isOlder := p != nil && !p.Record.Version().HasFeature(wire.TrustLists); {
			case isOlder:
				spread.Older = append(spread.Older, name)
			case synced[pki.Name(name)]:
				spread.Confirmed = append(spread.Confirmed, name)
			default:
				spread.Missing = append(spread.Missing, name)
			}
			switch {
			case p == nil || synced[p.Name]:
			case r.config.Members.Status(p.Name).IsLive():
				live = append(live, p)
			default:
				absent = append(absent, p)
			}
		}
		// Always run one round, because members that ignore trust lists still need the evictions.
		if len(spread.Missing) == 0 && round > 0 || ctx.Err() != nil {
			return spread
		}
		// Absent members come last, because each may occupy a worker for syncTimeout.
		for _, name := range syncAll(ctx, append(live, absent...), confirm) {
			synced[name] = true
		}
		retry.Sleep(ctx, syncRetryDelay)
	}
}

// dialAndSync is like syncWith, but accepts no stream that the member has opened. The sync of such a stream may have
// begun before the call.
func (r *Rotator) dialAndSync(ctx context.Context, p *guard.Peer) error {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	_, err := r.transport.Sync(ctx, memberlist.Address{Name: string(p.Name)})
	return err
}

// trustListSources is the number of members that FetchTrustLists asks.
const trustListSources = 8

// FetchTrustLists syncs with some members, so that this node receives their trust lists.
func (r *Rotator) FetchTrustLists(ctx context.Context) { r.syncRandomMembers(ctx, 0, trustListSources) }

// AwaitTrustList returns nil if this node has the trust list under which a client's token was issued. If the
// list is missing, it first asks some members for their lists. It returns the errors of
// rpcauth.Token.CheckTrustListMark.
func (r *Rotator) AwaitTrustList(ctx context.Context, client *rpcauth.Token) error {
	if errors.Is(client.CheckTrustListMark(r.config.Trust), rpcauth.ErrUnknownList) {
		r.FetchTrustLists(ctx)
	}
	return client.CheckTrustListMark(r.config.Trust)
}
