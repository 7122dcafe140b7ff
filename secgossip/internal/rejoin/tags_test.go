package rejoin

import (
	"maps"
	"testing"

	"github.com/secgossip/secgossip/pki"
)

func TestTagsOfMembersAreKnownAfterACrash(t *testing.T) {
	folder := t.TempDir()
	before, c := newTestFinder(folder, "b", "d", "e")
	c.tags = map[pki.Name]map[string]string{"a": {"role": "proxy"}, "b": {"role": "web"}, "d": {"role": "db"}}
	before.Save()
	c.tags["b"] = map[string]string{"role": "web", "zone": "1"}
	c.goneNodes = map[pki.Name]bool{"d": true}
	before.Save()

	after, restored := newTestFinder(folder, "b", "d", "e")
	if err := after.Load(); err != nil {
		t.Fatal(err)
	}
	if got, want := restored.tags["b"], c.tags["b"]; !maps.Equal(got, want) {
		t.Errorf("b has the tags %v, want %v", got, want)
	}
	if len(restored.tags) != 1 {
		t.Errorf("got %v, want tags of b alone: a has its own, d is no member, and e has none", restored.tags)
	}
}

func TestDeletedTagsStayDeletedAfterARestart(t *testing.T) {
	folder := t.TempDir()
	before, c := newTestFinder(folder, "b")
	c.tags["b"] = map[string]string{"role": "web"}
	before.Save()
	delete(c.tags, "b")
	before.Save()
	after, restored := newTestFinder(folder, "b")
	if err := after.Load(); err != nil || len(restored.tags) != 0 {
		t.Errorf("got %v and %v, want no tags", restored.tags, err)
	}
}
