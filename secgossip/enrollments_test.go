package secgossip

import (
	"slices"
	"testing"

	"github.com/secgossip/secgossip/pki"
)

// A keeper gets the enrollment lists of other keepers, and the names of keepers that did not answer. Other
// nodes get no lists.
func TestKeepersShareTheirEnrollmentLists(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, k, b := c.host("a"), c.host("k", pki.RoleKeeper), c.host("b")
		older, away := c.host("older", pki.RoleKeeper), c.host("away", pki.RoleKeeper)
		k.settings = func(config *Config) {
			config.Enrollments = func(digest [32]byte) ([]byte, error) {
				if digest == [32]byte{1} {
					return nil, nil
				}
				return []byte("by k"), nil
			}
		}
		older.setVersion(0)
		a.start()
		for _, h := range []*host{k, older, away, b} {
			h.start().join(a)
		}
		c.settle()
		away.crash()
		for digest, want := range map[[32]byte][]string{{1}: nil, {2}: {"by k"}} {
			lists, silent := a.node.AskEnrollments(t.Context(), digest)
			var got []string
			for _, list := range lists {
				got = append(got, string(list))
			}
			if !slices.Equal(got, want) || !slices.Equal(silent, []string{"away", "older"}) {
				t.Errorf("digest %d: got %q, want %q; %q are silent", digest[0], got, want, silent)
			}
		}
		if lists, silent := b.node.AskEnrollments(t.Context(), [32]byte{2}); len(lists) > 0 || !slices.Contains(silent, "k") {
			t.Errorf("a node that is no keeper: got %q, %q are silent", lists, silent)
		}
	})
}
