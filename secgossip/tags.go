package secgossip

import (
	"maps"

	"github.com/secgossip/secgossip/secgossip/internal/members"
)

// CheckTags validates a set of tags and returns all problems in one error.
func CheckTags(all map[string]string) error { return members.CheckTags(all) }

// ErrTags is returned if tags violate a limit. The message names the limit.
var ErrTags = members.ErrTags

// Tags returns a copy of the tags that the node advertises.
func (n *Node) Tags() map[string]string { return maps.Clone(n.tags.CurrentTags()) }

// UpdateTags sets and deletes tags, saves them, and then announces them to the cluster. It returns the
// resulting tags. The error is ErrTags, ErrClosed or a disk error.
func (n *Node) UpdateTags(set map[string]string, deleted []string) (map[string]string, error) {
	if n.isClosed() {
		return nil, ErrClosed
	}
	defer n.localRecord.FollowTags(n.tags)
	return n.tags.Update(set, deleted)
}

// SetTags replaces the tags from Config.Tags and announces the result. Changes made by UpdateTags take precedence. A
// member that misses the announcement learns the tags at its next sync. The error is ErrTags or ErrClosed.
func (n *Node) SetTags(all map[string]string) error {
	if n.isClosed() {
		return ErrClosed
	}
	defer n.localRecord.FollowTags(n.tags)
	return n.tags.SetSettings(maps.Clone(all))
}
