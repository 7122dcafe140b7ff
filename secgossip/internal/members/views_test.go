package members

import (
	"cmp"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// viewsNode fakes the dependencies of the Views of node a. Only the member n0 accepts connections.
type viewsNode struct {
	*finderNode
	keys      []byte
	sentCount int
}

func (c *viewsNode) KeysDigest() []byte                  { return c.keys }
func (c *viewsNode) ValuesDigest() [32]byte              { return [32]byte{} }
func (c *viewsNode) CompareValues(*guard.Peer, [32]byte) {}
func (c *viewsNode) HasAccepted(p *guard.Peer) bool      { return p.Name == "n0" }

func (c *viewsNode) Send(*guard.Peer, wire.PacketType, []byte) error {
	c.sentCount++
	return nil
}

func newTestViews(size int) (*Views, *viewsNode) {
	var names []pki.Name
	for i := range size - 1 {
		names = append(names, pki.Name(fmt.Sprint("n", i)))
	}
	_, node := newTestFinder("", names...)
	for _, name := range names {
		node.setStatus(name, StatusAlive)
	}
	c := &viewsNode{finderNode: node}
	c.list.transport, c.list.states.maxSuspicion = c, time.Minute
	return NewViews(c.list, c, c), c
}

func TestViewCoversMembersTagsAndKeys(t *testing.T) {
	for name, change := range map[string]func(*viewsNode){
		"failure": func(c *viewsNode) { c.setStatus("n0", StatusFailed) },
		"record":  func(c *viewsNode) { c.Get("n0").Digest[0]++ },
		"keys":    func(c *viewsNode) { c.keys = []byte{1} },
		"tags": func(c *viewsNode) {
			c.list.recordTags(&memberlist.Node{Name: "n0", Meta: encodeMetadata(map[string]string{"v": "2"})})
		},
		"suspicion": func(c *viewsNode) {
			c.list.states.recordClaims([]guard.Message{{Kind: guard.Suspect, Node: "n0", Incarnation: 1}})
		},
	} {
		v, c := newTestViews(3)
		before := v.updateView()
		change(c)
		if (v.updateView() == before) != (name == "suspicion") {
			t.Errorf("%s: want the same view only after a suspicion", name)
		}
	}
}

func TestOnlyADifferentViewCausesAnAnswerAndASync(t *testing.T) {
	for _, row := range []struct {
		name     string
		change   func(*wire.View)
		answers  int
		syncWith pki.Name
	}{
		{"the same view", func(*wire.View) {}, 0, ""},
		{"other values", func(v *wire.View) { v.Values[0]++ }, 1, ""},
		{"other members", func(v *wire.View) { v.Members[0]++ }, 1, "n0"},
		{"an answer", func(v *wire.View) { v.Members[0]++; v.IsAnswer = true }, 0, "n0"},
	} {
		v, c := newTestViews(3)
		other := receivedView{v.updateView(), c.Get("n1")} // from behind NAT
		row.change(&other.View)
		if got := cmp.Or(v.compareView(other), new(guard.Peer)).Name; got != row.syncWith || c.sentCount != row.answers {
			t.Errorf("%s: got %d answers and a sync with %v, want %d and %q",
				row.name, c.sentCount, got, row.answers, row.syncWith)
		}
	}
}

func TestFalseViewsCauseFewSyncs(t *testing.T) {
	for _, row := range []struct {
		size      int
		isStarved bool
		want      int // in 2 minutes
	}{{8, false, 120}, {8, true, 120}, {100, false, 14}, {100, true, 1}} {
		synctest.Test(t, func(t *testing.T) {
			v, c := newTestViews(row.size)
			c.isStarved = row.isStarved
			got := 0
			for range 2 * time.Minute / viewPause {
				if v.compareView(receivedView{sender: c.Get("n0")}) != nil {
					got++
				}
				time.Sleep(viewPause)
			}
			if got != row.want {
				t.Errorf("%+v: got %d syncs", row, got)
			}
		})
	}
}
