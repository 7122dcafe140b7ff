package secgossip

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// Random false reports of one member must not change the member lists or the events of the other members.
func TestRandomLiesChangeNobodysView(t *testing.T) {
	skipIfShort(t)
	seeds := uint64(4)
	if *liarsDuration > 0 {
		seeds = uint64(*liarsDuration / (2 * time.Minute)) // one seed takes about two minutes
	}
	var want string
	inBubble(t, func(t *testing.T, c *cluster) { want = c.viewsAfterLies(nil, 0) })
	for seed := range seeds {
		lies := maps.Clone(plausibleLies)
		if seed%2 == 1 {
			maps.Copy(lies, detectableLies)
		}
		inBubble(t, func(t *testing.T, c *cluster) {
			if got := c.viewsAfterLies(lies, seed); got != want {
				t.Errorf("seed %d: the others see\n%s\nand without lies\n%s", seed, got, want)
			}
		})
	}
}

// viewsAfterLies changes, crashes and stops some members while one member lies. It returns the member lists
// and events of the honest members.
func (c *cluster) viewsAfterLies(lies map[string]lie, seed uint64) string {
	all := c.startHosts(8)
	liar, others, random := all[7], all[:7], rand.New(rand.NewPCG(seed, 0))
	names := slices.Sorted(maps.Keys(lies))
	for second := range 60 {
		switch second {
		case 10:
			if err := others[1].node.SetTags(map[string]string{"x": "2"}); err != nil {
				c.t.Fatal(err)
			}
		case 20:
			others[6].crash()
			others = others[:6]
		case 30:
			if err := others[5].node.Leave(); err != nil {
				c.t.Fatal(err)
			}
			others[5].stop()
			others = others[:5]
		}
		for range 5 {
			if len(names) > 0 {
				if to, about := others[random.IntN(len(others))], all[random.IntN(7)]; about != to { // about may already be down
					lies[names[random.IntN(len(names))]](liar, to, about, random)
				}
			}
			time.Sleep(time.Second / 5)
		}
	}
	time.Sleep(time.Minute)
	var views []string
	for _, h := range others {
		seen := h.name + " sees"
		for _, m := range h.node.Members() {
			seen += fmt.Sprintf(" %s %s %v", m.Name, m.Status, m.Tags)
		}
		told := h.changes()
		if slices.Contains(told, "member-leave n5") { // a member that was suspected while it left may fail first
			told = slices.DeleteFunc(told, func(e string) bool { return e == "member-failed n5" })
		}
		slices.Sort(told)
		views = append(views, seen+", was told "+strings.Join(told, ", "))
	}
	return strings.Join(views, "\n")
}
