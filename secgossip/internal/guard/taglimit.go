package guard

import (
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// The tags of one member may change once per tagChangeInterval in the local memberlist.
const (
	tagChangeInterval = time.Second
	tagChangeBurst    = 30 // burst size, because a script may change several tags in a row
)

// allowTagsLocked reports whether memberlist may receive an alive message with these tags. It counts the change
// if the tags are new. After an ignored change, the node asks the member for its current tags later.
//
// Threat C10: a member that changes its tags without end would keep all members busy, because memberlist
// broadcasts each change.
func (f *Filter) allowTagsLocked(node *nodeClaims, name pki.Name, tags []byte, now time.Time) bool {
	// Unchanged tags always pass, because the message can refute a suspicion.
	digest := wire.TagsDigest(tags)
	if digest != node.tagsDigest && !f.tagsRate.Allow(name, now) {
		return false
	}
	node.tagsDigest = digest
	return true
}
