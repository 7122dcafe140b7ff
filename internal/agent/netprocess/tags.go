package netprocess

import (
	"fmt"
	"maps"
	"sync"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/secgossip"
)

// tags tracks the tags of this node and sends changes to the runner. The settings define the initial tags,
// and changes by clients override them.
type tags struct {
	runner *runnerClient

	mu       sync.Mutex        // held while the tags change
	settings map[string]string // tags from the current settings
}

// sendTags sends the current tags of the node to the runner.
func (t *tags) sendTags(node *secgossip.Node) error {
	if err := t.runner.link.Send(&link.Tags{Tags: node.Tags()}); err != nil {
		return fmt.Errorf("sending the tags to the runner: %w", err)
	}
	return nil
}

// reloadTags replaces the tags from the settings, and reports whether they have changed.
func (t *tags) reloadTags(node *secgossip.Node, settings map[string]string) (changed bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if maps.Equal(t.settings, settings) {
		return false, nil
	}
	if err := node.SetTags(settings); err != nil {
		return false, err
	}
	t.settings = settings
	return true, t.sendTags(node) // changes by clients still apply
}

// update sets and deletes tags at the request of a client, and returns all tags.
func (t *tags) update(node *secgossip.Node, set map[string]string, deleted []string) (map[string]string, error) {
	all, err := node.UpdateTags(set, deleted) // may wait for members, so it runs without the lock
	if err != nil {
		return all, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return all, t.sendTags(node) // a concurrent update may have made `all` stale
}
