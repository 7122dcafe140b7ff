package rotations

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// missedRotations is the number of rotations that an absent node misses.
const missedRotations = 10

// Threat N17: a node that missed ten rotations, or was restored from an older disk image, rejoins through any
// member.
func TestNodeThatMissedTenRotationsIsAMemberAgain(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	t.Parallel()
	c := newCluster(t, 1, 3)
	c.addJoinAddresses()
	keeper, stopped, restored := c.nodes[0], c.nodes[2], c.nodes[3]

	c.must(restored.Stop())
	image := c.PathOf(restored.Name + "-image")
	c.copyHome(c.PathOf(restored.Name), image)
	c.must(c.Start(t.Context(), restored)) // run once more, so that the image is older than the node's last record
	c.await(lab.Patience, c.checkAllAlive)
	c.must(restored.Stop())
	c.must(stopped.Stop())
	for range missedRotations {
		c.mustRotate(keeper)
	}
	c.must(os.RemoveAll(c.PathOf(restored.Name)))
	c.copyHome(image, c.PathOf(restored.Name))

	for what, n := range map[string]*lab.Node{"stopped": stopped, "restored from an image": restored} {
		begun := time.Now()
		c.must(c.Start(t.Context(), n))
		c.await(lab.Patience, func(ctx context.Context) error {
			alive, err := c.aliveMembers(ctx, keeper)
			if err == nil && !alive[n.Name] {
				err = fmt.Errorf("%s does not see %s alive", keeper.Name, n.Name)
			}
			return err
		})
		took := time.Since(begun)
		t.Logf("%s and %d rotations behind: alive for others %s after its start", what, missedRotations, took.Round(time.Millisecond))
	}
	c.awaitOneEpoch()
	c.oneEventReachesAll(stopped)
	c.oneEventReachesAll(restored)
}

// copyHome copies a folder with its modes, as a disk image would.
func (c *cluster) copyHome(from, to string) {
	c.Helper()
	if said, err := exec.CommandContext(c.Context(), "cp", "-a", from, to).CombinedOutput(); err != nil {
		c.Fatalf("%v: %s", err, said)
	}
}

// awaitOneEpoch waits until all nodes are alive and have the same primary epoch, and returns its number. It
// fails the test if an agent has logged a keyring problem.
func (c *cluster) awaitOneEpoch() (primary uint64) {
	c.Helper()
	c.await(lab.Patience, c.checkAllAlive)
	c.await(lab.Patience, func(ctx context.Context) error {
		primary = 0
		for _, n := range c.nodes {
			_, its, err := c.epochs(ctx, n)
			if err != nil {
				return fmt.Errorf("%s: %w", n.Name, err)
			}
			if primary == 0 {
				primary = its
			}
			if its != primary {
				return fmt.Errorf("%s seals with epoch %d, %s with %d", n.Name, its, c.nodes[0].Name, primary)
			}
		}
		return nil
	})
	for _, n := range c.nodes {
		lines, err := lab.ReadLines(c.Lab.Log(n.Name))
		c.must(err)
		if i := slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, "keyring") }); i >= 0 {
			c.Errorf("%s: %s", n.Name, lines[i])
		}
	}
	return primary
}

// oneEventReachesAll fires an event at one agent and waits until it has arrived at all agents.
func (c *cluster) oneEventReachesAll(at *lab.Node) {
	c.Helper()
	var listeners []*listener
	for _, n := range c.nodes {
		l := c.listen(n)
		defer l.end()
		listeners = append(listeners, l)
	}
	id, err := c.newEventSender(at).fireEvent(c.Context())
	c.must(err)
	c.await(lab.Patience, func(context.Context) error {
		for _, l := range listeners {
			if err := l.check([]string{id}); err != nil {
				return err
			}
		}
		return nil
	})
}
