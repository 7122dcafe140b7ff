package guard

import (
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// tagsLimiter limits how often the tags of one member change in the local memberlist. A change above the limit
// is ignored, and the node asks the member for its current tags later. The zero value is ready to use.
//
// Threat C10: a member that changes its tags without end would keep all members busy, because memberlist
// broadcasts each change.
type tagsLimiter struct {
	digest    [wire.TagsDigestSize]byte
	busyUntil time.Time // time at which the accepted changes would end at a rate of 1 per changeInterval
}

const (
	changeInterval = time.Second
	maxChanges     = 30 // burst size, because a script may change several tags in a row
)

// allowTags reports whether memberlist may receive an alive message with these tags. It counts the change if the
// tags are new.
func (c *tagsLimiter) allowTags(tags []byte, now time.Time) bool {
	digest := wire.TagsDigest(tags)
	if digest == c.digest {
		return true // unchanged tags always pass, because the message can refute a suspicion
	}
	due := c.busyUntil
	if due.Before(now) {
		due = now
	}
	if due.Sub(now) >= maxChanges*changeInterval {
		return false
	}
	c.digest, c.busyUntil = digest, due.Add(changeInterval)
	return true
}
