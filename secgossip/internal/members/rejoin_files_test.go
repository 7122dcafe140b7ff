package members

import (
	"bytes"
	"fmt"
	"os"
	"testing"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Encoding allocates for each member, so the number of allocations shows whether Save has encoded the members.
func TestUnchangedMembersAreNotEncodedAgain(t *testing.T) {
	var names []pki.Name
	for i := range 200 {
		names = append(names, pki.Name(fmt.Sprint("web-", i)))
	}
	f, c := newTestFinder(t.TempDir(), names...)
	for _, name := range names {
		c.list.restoreTags(name, map[string]string{"role": "web"})
	}
	f.Save()
	if got := testing.AllocsPerRun(3, f.Save); got >= float64(len(names)) {
		t.Errorf("got %.0f allocations, want fewer than one for each of the %d members", got, len(names))
	}
}

func TestFailedWriteOfUnchangedMembersIsRepeated(t *testing.T) {
	for _, file := range []string{RecordsFile, TagsFile} {
		f, c := newTestFinder(t.TempDir(), "web-1")
		c.list.restoreTags("web-1", map[string]string{"role": "web"})
		folder := f.config.Files.Folder
		if err := os.MkdirAll(folder.File(file)+"/obstacle", 0o700); err != nil {
			t.Fatal(err)
		}
		f.Save()
		if err := os.RemoveAll(folder.File(file)); err != nil {
			t.Fatal(err)
		}
		f.Save()
		if got, err := folder.Read(file, wire.MaxRoster); err != nil || !bytes.Contains(got, []byte("web-1")) {
			t.Errorf("%s: got %q, %v, want an entry for web-1", file, got, err)
		}
	}
}
