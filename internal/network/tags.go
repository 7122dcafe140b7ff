package network

import (
	"fmt"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/secgossip/secgossip/internal/runnerclient"
	"github.com/secgossip/secgossip/secgossip"
)

// tags are those of this node. Its settings name some, and clients change them on top.
type tags struct {
	runner  *runnerclient.Runner
	current atomic.Pointer[map[string]string]

	mu       sync.Mutex        // held while they change
	settings map[string]string // those of the settings in use
}

// newTags returns the tags of the settings. Once the node runs, it knows what clients have changed.
func newTags(settings map[string]string, runner *runnerclient.Runner) *tags {
	t := &tags{runner: runner, settings: settings}
	t.current.Store(&settings)
	return t
}

// currentTags returns the tags that the node has.
func (t *tags) currentTags() map[string]string { return *t.current.Load() }

// set records the tags that the node has and tells the runner.
func (t *tags) set(all map[string]string) error {
	t.current.Store(&all)
	if err := t.runner.Tags(all); err != nil {
		return fmt.Errorf("telling the runner of other tags: %w", err)
	}
	return nil
}

// reloadTags replaces those of the settings, and reports whether they have changed.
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
	return true, t.set(node.Tags()) // what clients have changed still holds
}

// update changes tags for a client.
func (t *tags) update(node *secgossip.Node, set map[string]string, deleted []string) (map[string]string, error) {
	all, err := node.UpdateTags(set, deleted) // which may wait for members
	if err != nil {
		return all, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return all, t.set(node.Tags()) // those of the latest client
}
