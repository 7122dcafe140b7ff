package netprocess

import (
	"fmt"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/secgossip"
)

// tags tracks the tags of this node and sends changes to the runner. The settings define the initial tags,
// and changes by clients override them.
type tags struct {
	runner   *runnerClient
	snapshot atomic.Pointer[map[string]string]

	mu       sync.Mutex        // held while the tags change
	settings map[string]string // tags from the current settings
}

// newTags returns the tags from the settings. Changes by clients are added after the node has started,
// because the node stores them.
func newTags(settings map[string]string, runner *runnerClient) *tags {
	t := &tags{runner: runner, settings: settings}
	t.snapshot.Store(&settings)
	return t
}

// currentTags returns the current tags of the node.
func (t *tags) currentTags() map[string]string { return *t.snapshot.Load() }

// storeAndSend stores the node's tags and sends them to the runner.
func (t *tags) storeAndSend(all map[string]string) error {
	t.snapshot.Store(&all)
	if err := t.runner.link.Send(&link.Tags{Tags: all}); err != nil {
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
	return true, t.storeAndSend(node.Tags()) // changes by clients still apply
}

// update sets and deletes tags at the request of a client, and returns all tags.
func (t *tags) update(node *secgossip.Node, set map[string]string, deleted []string) (map[string]string, error) {
	all, err := node.UpdateTags(set, deleted) // may wait for members, so it runs without the lock
	if err != nil {
		return all, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return all, t.storeAndSend(node.Tags()) // a concurrent update may have made `all` stale
}
