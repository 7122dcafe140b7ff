package secgossip

import (
	"bytes"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/members"
)

// isSaved reports whether a state file contains a text now. Closing the node would save the file again.
func (h *host) isSaved(file, text string) bool {
	content, _ := os.ReadFile(h.stateFolder().File(file)) // a missing file contains nothing
	return bytes.Contains(content, []byte(text))
}

func TestFirstJoinAndNewTagAreSavedAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		c.settle()
		newcomer := c.host("newcomer").start().join(a)
		synctest.Wait()
		if !a.isSaved(members.RecordsFile, newcomer.name) {
			t.Errorf("a lists %s, and has not saved the new host", a.statuses())
		}

		c.settle()
		go newcomer.setVersionTag("changed")
		for range 1000 {
			synctest.Sleep(time.Millisecond)
			if m, _ := a.node.Member(newcomer.name); m.Tags["version"] == "changed" {
				break
			}
		}
		if !a.isSaved(members.TagsFile, "changed") {
			t.Error("a has not saved the new tag")
		}
		c.settle()
	})
}

func TestBurstOfTagChangesCausesFewWrites(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		all := c.startEqualHosts()
		path, versions := all[0].stateFolder().File(members.TagsFile), make(map[string]bool)
		go runOnAll(all, func(h *host) { h.setVersionTag("new") })
		for range 1000 {
			time.Sleep(time.Millisecond)
			versions[string(must(os.ReadFile(path))(t))] = true
		}
		// The first version is old. Immediate saves are 200 ms apart, and the periodic save adds another version.
		if len(versions) < 2 || len(versions) > 7 {
			t.Errorf("the file had %d versions within a second, expected 2 to 7", len(versions))
		}
		time.Sleep(10 * time.Second)
	})
}
