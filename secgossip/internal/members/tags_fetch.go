package members

import (
	"context"
	"crypto/sha256"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/internal/limit/pace"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/limit/slots"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
)

// Tags that do not fit in memberlist's metadata are fetched by stream, from the member itself or from another
// member. Until then, only the shortest tags are known.

const (
	// maxTagFetches is the maximum number of concurrent tag downloads.
	maxTagFetches = 4

	// fetchTimeout limits one download of tags.
	fetchTimeout = 5 * time.Second

	// A failed download is retried after fetchRetry. The delay doubles up to fetchRetryMax.
	fetchRetry    = time.Second
	fetchRetryMax = time.Minute
)

// recordTags stores the tags from a member's memberlist metadata, and requests a download if they are incomplete.
func (l *List) recordTags(m *memberlist.Node) {
	l.states.updateState(m.Name, func(member *state) { member.metadataDigest = sha256.Sum256(m.Meta) })
	if m.Name == string(l.config.Name) {
		l.states.setTags(m.Name, l.config.Tags.CurrentTags(), tagsReference{})
		return
	}
	tags, whole, err := decodeMetadata(m.Meta)
	if err != nil {
		tags = map[string]string{} // not reached: invalid tags are rejected before memberlist accepts the member
	}
	if l.states.setTags(m.Name, tags, whole) {
		pace.WakeLoop(l.tagsMissing)
	}
}

// setTags stores the tags from a member's metadata. whole is zero if these tags are complete. setTags reports
// whether the full tags must be fetched.
func (s *states) setTags(name string, tags map[string]string, whole tagsReference) (lacks bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	member := s.stateLocked(name)
	if whole == (tagsReference{}) || whole != member.fullTags {
		member.tags, member.fullTags, member.hasPartialTags = tags, whole, whole != (tagsReference{})
	}
	return member.hasPartialTags
}

// lastKnownTags returns the last known tags of a member. It returns nil if this node has not received all of them. The
// caller must not modify them.
func (l *List) lastKnownTags(name pki.Name) map[string]string {
	if member := l.states.copyState(string(name)); !member.hasPartialTags {
		return member.tags
	}
	return nil
}

// hasAbsentWithUnknownTags reports whether another node is not alive, and this node has not received all of its tags.
func (l *List) hasAbsentWithUnknownTags(name pki.Name) bool {
	return name != l.config.Name && l.Status(name) != StatusAlive && l.lastKnownTags(name) == nil
}

// restoreTags stores the tags that a member had in an earlier run of this node. They are valid until
// memberlist sees the member.
func (l *List) restoreTags(name pki.Name, last map[string]string) {
	l.states.mu.Lock()
	defer l.states.mu.Unlock()
	if member := l.states.stateLocked(string(name)); member.status == "" {
		member.tags = last
	}
}

// completeTags stores the downloaded tags of a member. It returns false if the member's tags have changed
// meanwhile or are already complete.
func (s *states) completeTags(name string, whole tagsReference, all map[string]string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	member := s.byName[name]
	if member == nil || member.fullTags != whole || !member.hasPartialTags {
		return false
	}
	member.tags, member.hasPartialTags = all, false
	return true
}

// incompleteTags returns the live members whose full tags must be fetched, with the digest and size of these tags.
func (s *states) incompleteTags() map[string]tagsReference {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make(map[string]tagsReference)
	for name, member := range s.byName {
		if member.hasPartialTags && member.status == StatusAlive {
			all[name] = member.fullTags
		}
	}
	return all
}

// FetchTags downloads the full tags of members whose tags are incomplete, until ctx ends.
func (l *List) FetchTags(ctx context.Context) {
	retryTimer := retry.NewTimer(fetchRetry, fetchRetryMax)
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.tagsMissing:
			retryTimer.RecordSuccess()
		case <-retryTimer.C:
		}
		if l.fetchIncompleteTags(ctx) {
			retryTimer.RecordSuccess()
		} else {
			retryTimer.RecordFailure()
		}
	}
}

// fetchIncompleteTags tries to download all incomplete tags, and reports whether all downloads succeeded.
func (l *List) fetchIncompleteTags(ctx context.Context) bool {
	var missed atomic.Bool
	slots.ForEach(maps.All(l.states.incompleteTags()), maxTagFetches, func(name string, whole tagsReference) {
		if !l.fetchTags(ctx, name, whole) {
			missed.Store(true)
		}
	})
	return !missed.Load()
}

// fetchTags downloads the tags of a member from that member, or else from one random member. It reports
// whether that succeeded.
func (l *List) fetchTags(ctx context.Context, name string, whole tagsReference) bool {
	sources := slices.DeleteFunc(l.RandomPeers(2), func(p *guard.Peer) bool { return string(p.Name) == name })
	if p := l.config.Roster.Get(pki.Name(name)); p != nil {
		sources = append([]*guard.Peer{p}, sources...)
	}
	for _, from := range sources[:min(2, len(sources))] {
		all, err := l.pullTagsFrom(ctx, from, whole)
		if err != nil {
			continue // the source is busy or does not have these tags
		}
		if l.states.completeTags(name, whole, all) {
			l.queueMemberEvent("member-update", StatusAlive, name)
		}
		return true
	}
	return false
}

func (l *List) pullTagsFrom(ctx context.Context, from *guard.Peer, whole tagsReference) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	raw, err := l.transport.Pull(ctx, from, whole.Digest, whole.Size)
	if err != nil {
		return nil, err
	}
	return decodeTags(raw)
}

// Tags returns the encoded tags with this digest, for a member that downloads them. It returns nil if no
// known member has these tags.
func (l *List) Tags(digest [sha256.Size]byte) []byte {
	if own := EncodeTags(l.config.Tags.CurrentTags()); newTagsReference(own).Digest == digest {
		return own
	}
	l.states.mu.Lock()
	defer l.states.mu.Unlock()
	for _, member := range l.states.byName {
		if member.fullTags.Digest == digest && member.fullTags.Size > 0 && !member.hasPartialTags {
			return EncodeTags(member.tags)
		}
	}
	return nil
}
