package members

import (
	"maps"
	"testing"

	"github.com/secgossip/secgossip/pki"
)

func TestTagsOfMembersAreKnownAfterACrash(t *testing.T) {
	folder := t.TempDir()
	before, c := newTestFinder(folder, "b", "d", "e")
	for name, role := range map[string]string{"a": "proxy", "b": "web", "d": "db"} {
		c.list.states.byName[name].tags = map[string]string{"role": role}
	}
	before.Save()
	c.list.restoreTags("b", map[string]string{"role": "web", "zone": "1"})
	c.list.states.markGone("d")
	before.Save()

	after, restored := newTestFinder(folder, "b", "d", "e")
	if err := after.Load(); err != nil {
		t.Fatal(err)
	}
	if got, want := restored.list.lastKnownTags("b"), c.list.lastKnownTags("b"); !maps.Equal(got, want) {
		t.Errorf("b has the tags %v, want %v", got, want)
	}
	for _, name := range []pki.Name{"a", "d", "e"} { // a has its own file, d is no member, and e has no tags
		if got := restored.list.lastKnownTags(name); len(got) != 0 {
			t.Errorf("%s has the tags %v, want none", name, got)
		}
	}
}

func TestDeletedTagsStayDeletedAfterARestart(t *testing.T) {
	folder := t.TempDir()
	before, c := newTestFinder(folder, "b")
	c.list.restoreTags("b", map[string]string{"role": "web"})
	before.Save()
	c.list.restoreTags("b", nil)
	before.Save()
	after, restored := newTestFinder(folder, "b")
	if err := after.Load(); err != nil || len(restored.list.lastKnownTags("b")) != 0 {
		t.Errorf("got %v and %v, want no tags", restored.list.lastKnownTags("b"), err)
	}
}
