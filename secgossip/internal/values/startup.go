package values

import (
	"context"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/limit/pace"
	"github.com/secgossip/secgossip/secgossip/internal/members"
)

const (
	// StartWait limits how long handlers wait at startup for the first sync of values with other members.
	StartWait = 2 * time.Minute

	// keeperWait limits how long a host that has just started waits for a keeper. Afterwards any member is enough.
	keeperWait = 15 * time.Second
)

// IsCurrent reports whether this host has synced its values with other members in this run, or has given up after
// StartWait. Until then, a stored value may be outdated, so handlers must not run for it.
func (x *Exchange) IsCurrent() bool { return x.isCurrent.Load() }

// NoteMemberChange must be called after the state of a member has changed. It does not block.
func (x *Exchange) NoteMemberChange() { pace.WakeLoop(x.startupCh) }

// syncAtStartup waits until this host has compared its values with other hosts. It gives up after StartWait. A host
// without values only sends its digest, so that a cluster without values opens no stream.
func (x *Exchange) syncAtStartup(ctx context.Context) {
	defer x.markStartupSyncDone()
	ctx, cancel := context.WithTimeout(ctx, StartWait)
	defer cancel()
	for isAnnounced := false; !x.IsCurrent(); {
		hasValues, hasPeers := !x.config.Store.isEmpty(), len(x.config.Members.Peers()) > 0
		var retryTick <-chan time.Time
		switch {
		case hasValues && hasPeers:
			if !x.mustAwaitKeeper() && x.syncWithKeepersAndSample(ctx, keeperWait) {
				return
			}
			retryTick = time.After(syncPause)
		case hasValues && x.isWholeCluster() && x.IsKeeper():
			return
		case hasPeers && !isAnnounced:
			isAnnounced = true
			x.announceSoon()
		}
		select {
		case <-retryTick:
		case <-x.startupCh:
		case <-ctx.Done():
			return
		}
	}
}

// mustAwaitKeeper reports whether a keeper that this host has not met yet may have newer values. After a reboot of all
// hosts, the first members may be as outdated as this host. For a host that is no keeper, one live keeper is enough.
func (x *Exchange) mustAwaitKeeper() bool {
	return x.config.Members.IsKeeperAwaited() && (x.IsKeeper() || len(x.liveKeepers()) == 0)
}

// isWholeCluster reports whether all other members have left. A stopped keeper may have returned and accepted a value.
func (x *Exchange) isWholeCluster() bool {
	isAway := func(m members.Member) bool { return m.Keeper && m.State == members.StateAway }
	return len(x.config.Members.ExpectedNames()) == 0 && !slices.ContainsFunc(x.config.Members.All(), isAway)
}

func (x *Exchange) markStartupSyncDone() {
	if x.ctx.Err() == nil && !x.isCurrent.Swap(true) {
		x.config.Observer.NoteValues(nil)
	}
}
