package secgossip

import (
	"maps"

	"github.com/secgossip/secgossip/secgossip/internal/tags"
)

// CheckTags reports every problem of a set of tags at once.
func CheckTags(all map[string]string) error { return tags.Check(all) }

// ErrTags says that tags are outside their limits, and which.
var ErrTags = tags.ErrRefused

// Tags are the node's tags, as the cluster is told.
func (n *Node) Tags() map[string]string { return maps.Clone(n.tags.Current()) }

// UpdateTags sets and deletes tags and tells the cluster. They are on disk before anybody
// hears of them. It returns all tags that there are now. Errors: ErrTags, ErrClosed.
func (n *Node) UpdateTags(set map[string]string, deleted []string) (map[string]string, error) {
	if n.ctx.Err() != nil {
		return nil, ErrClosed
	}
	return n.tags.Update(set, deleted)
}

// SetTags replaces the tags from Config.Tags and tells the cluster. Tags that UpdateTags has set
// or deleted take precedence. Members that do not hear it now learn it with their next exchange.
// Errors: ErrTags, ErrClosed.
func (n *Node) SetTags(all map[string]string) error {
	if n.ctx.Err() != nil {
		return ErrClosed
	}
	return n.tags.SetSettings(all)
}

// lookupByDigest returns what members pull by its digest: tags, or the payload of an event.
func (n *Node) lookupByDigest(digest [32]byte) []byte {
	if tags := n.members.Tags(digest); tags != nil {
		return tags
	}
	if reply := n.queries.OfferedReply(digest); reply != nil {
		return reply
	}
	return n.events.Payload(digest)
}
