package members

import (
	"context"
	"crypto/sha256"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/internal/retry"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/tags"
)

// Tags that memberlist has no room for come by a stream: from the member itself, or from another that has
// them. Until then the shortest are known.

const (
	// maxTagFetches is how many members' tags are fetched at the same time.
	maxTagFetches = 4

	// fetchTimeout is how long one member has to give them.
	fetchTimeout = 5 * time.Second

	// Those that nobody gave are asked for again, after twice as long each time.
	fetchRetry    = time.Second
	fetchRetryMax = time.Minute
)

// recordTags notes the tags that memberlist has of a member.
func (l *List) recordTags(m *memberlist.Node) {
	if m.Name == string(l.config.Name) {
		l.states.setTags(m.Name, l.config.Tags(), tags.Reference{})
		return
	}
	theirs, whole, err := tags.FromMetadata(m.Meta)
	if err != nil {
		theirs = map[string]string{} // such a member is refused before memberlist believes in it
	}
	if l.states.setTags(m.Name, theirs, whole) {
		select {
		case l.tagsMissing <- struct{}{}:
		default:
		}
	}
}

// setTags notes the tags of a member, and whether those are all. It reports whether some must be fetched.
func (s *states) setTags(name string, theirs map[string]string, whole tags.Reference) (lacks bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.stateLocked(name)
	if whole == (tags.Reference{}) || whole != one.fullTags {
		one.tags, one.fullTags, one.hasPartialTags = theirs, whole, whole != (tags.Reference{})
	}
	return one.hasPartialTags
}

// MemberTags returns the tags that a member had last; nil if they are not known. The caller must not change them.
func (l *List) MemberTags(name pki.Name) map[string]string {
	_, last := l.states.get(string(name))
	return last
}

// RestoreTags stores the tags that a member had in an earlier run of this node. They are valid until memberlist meets
// the member.
func (l *List) RestoreTags(name pki.Name, last map[string]string) {
	l.states.mu.Lock()
	defer l.states.mu.Unlock()
	if one := l.states.stateLocked(string(name)); one.status == "" {
		one.tags = last
	}
}

// completeTags notes all tags of a member. It is false if it has others by now.
func (s *states) completeTags(name string, whole tags.Reference, all map[string]string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.all[name]
	if one == nil || one.fullTags != whole || !one.hasPartialTags {
		return false
	}
	one.tags, one.hasPartialTags = all, false
	return true
}

// incompleteTags returns the live members whose tags are not all known.
func (s *states) incompleteTags() map[string]tags.Reference {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make(map[string]tags.Reference)
	for name, one := range s.all {
		if one.hasPartialTags && one.status == StatusAlive {
			all[name] = one.fullTags
		}
	}
	return all
}

// FetchTags fetches tags that are lacking, until ctx ends.
func (l *List) FetchTags(ctx context.Context) {
	again := retry.NewTimer(fetchRetry, fetchRetryMax)
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.tagsMissing:
			again.Succeeded()
		case <-again.C:
		}
		if l.fetchAll(ctx) {
			again.Succeeded()
		} else {
			again.Failed()
		}
	}
}

// fetchAll reports whether nothing is lacking any more.
func (l *List) fetchAll(ctx context.Context) bool {
	var fetching sync.WaitGroup
	var missed atomic.Bool
	slots := make(chan struct{}, maxTagFetches)
	for name, whole := range l.states.incompleteTags() {
		slots <- struct{}{}
		fetching.Go(func() {
			defer func() { <-slots }()
			if !l.fetchTags(ctx, name, whole) {
				missed.Store(true)
			}
		})
	}
	fetching.Wait()
	return !missed.Load()
}

// fetchTags asks the member itself, and then another.
func (l *List) fetchTags(ctx context.Context, name string, whole tags.Reference) bool {
	sources := slices.DeleteFunc(l.Random(2), func(p *guard.Peer) bool { return string(p.Name) == name })
	if p := l.config.Roster.Get(pki.Name(name)); p != nil {
		sources = append([]*guard.Peer{p}, sources...)
	}
	for _, from := range sources[:min(2, len(sources))] {
		all, err := l.fetchFrom(ctx, from, whole)
		if err != nil {
			continue // it is busy, or has other tags by now
		}
		if l.states.completeTags(name, whole, all) {
			l.queueMemberEvent("member-update", StatusAlive, name)
		}
		return true
	}
	return false
}

func (l *List) fetchFrom(ctx context.Context, from *guard.Peer, whole tags.Reference) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	raw, err := l.transport.Pull(ctx, from, whole.Digest, whole.Size)
	if err != nil {
		return nil, err
	}
	return tags.Decode(raw)
}

// Tags returns the encoded tags of a member by their digest, for one that lacks them; nil if they are not known.
func (l *List) Tags(digest [sha256.Size]byte) []byte {
	if own := tags.Encode(l.config.Tags()); tags.ReferenceTo(own).Digest == digest {
		return own
	}
	l.states.mu.Lock()
	defer l.states.mu.Unlock()
	for _, one := range l.states.all {
		if one.fullTags.Digest == digest && one.fullTags.Size > 0 && !one.hasPartialTags {
			return tags.Encode(one.tags)
		}
	}
	return nil
}
