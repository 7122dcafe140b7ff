package cluster

import (
	"context"
	"slices"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/activity"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/secgossip"
)

const (
	// revocationReason is the reason of a gossip key that is part of an eviction. Such a key gets no row.
	revocationReason = "revocation"
	// historyPeriod is how long a gossip key or an eviction has a row, as in the agent's history.
	historyPeriod = 24 * time.Hour
)

// askRevocations updates the revocations in the view. It skips the call while the key and the evicted members are
// unchanged, because the list can be long. After an error, the earlier list stays.
func (w *Watcher) askRevocations(ctx context.Context, health Health) {
	s, before := w.session, w.Snapshot().Health
	if health.Epoch > 0 && health.Epoch == before.Epoch && slices.Equal(health.evictedNames, before.evictedNames) {
		return
	}
	listed, err := rpc.CallWithTimeout(ctx, s.Timeout, s.ListRevocations, new(secgossipv1.ListRevocationsRequest))
	if err == nil {
		w.updateView(func(view *Snapshot) { view.Revocations = listed.GetRevocations() })
	}
}

// addEvictions adds the evictions of hosts to past, oldest first. The agent's history records an eviction only as the
// failure of its host.
func (s Snapshot) addEvictions(past []activity.Presence) []activity.Presence {
	for _, r := range s.Revocations {
		p := activity.Presence{Node: term.SafeText(r.GetName()), State: activity.Evicted, Time: TimeOf(r.GetIssued())}
		isShown := s.SeenAt.Sub(p.Time) < historyPeriod || s.Health.IsEvicted(r.GetName())
		if isShown && !r.GetClient() && secgossip.Verb(r.GetVerb()) != secgossip.VerbUnban {
			p.IsReplaced = secgossip.Verb(r.GetVerb()) == secgossip.VerbEvict &&
				slices.ContainsFunc(s.Members, func(m WatchedMember) bool {
					return m.Name == r.GetName() && m.PrincipalKey != r.GetPrincipalKey()
				})
			past = append(past, p)
		}
	}
	slices.SortStableFunc(past, func(a, b activity.Presence) int { return a.Time.Compare(b.Time) })
	return past
}

// listClientEvictions returns a row for each recent eviction of a client. It omits the client of an evicted host,
// because the host's row stands for both.
func (s Snapshot) listClientEvictions() (changes []activity.Change) {
	hasRow := make(map[string]bool)
	for _, host := range s.addEvictions(nil) {
		hasRow[host.Node] = true
	}
	for _, r := range s.Revocations {
		name, issuedAt := term.SafeText(r.GetName()), TimeOf(r.GetIssued())
		endsClient := r.GetClient() && secgossip.Verb(r.GetVerb()) != secgossip.VerbUnban
		if endsClient && !hasRow[name] && s.SeenAt.Sub(issuedAt) < historyPeriod {
			hasRow[name], changes = true, append(changes, activity.Change{
				ID: "evicted-" + name, Kind: activity.KindOther, Name: "Client " + name + " was evicted",
				Time: issuedAt, State: activity.Evicted,
			})
		}
	}
	return changes
}
