package firstkeeper

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// entry is a file or a folder of a home.
type entry struct {
	path    string // relative to the home
	mode    fs.FileMode
	content []byte
}

// sharedHome returns the entries of the home that Copy copies. It creates that home once for each test program.
var sharedHome = sync.OnceValues(func() (entries []entry, err error) {
	parent, err := os.MkdirTemp("", "secgossip-keeper-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(parent)
	folder := filepath.Join(parent, "home")
	if err := create(context.Background(), "demo", "web-1", folder, ""); err != nil {
		return nil, err
	}
	home := os.DirFS(folder)
	err = fs.WalkDir(home, ".", func(path string, found fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := found.Info()
		if err != nil {
			return err
		}
		e := entry{path: path, mode: info.Mode()}
		if !found.IsDir() {
			e.content, err = fs.ReadFile(home, path)
		}
		entries = append(entries, e)
		return err
	})
	return entries, err
})

// Copy returns a temporary home of the keeper web-1 in the cluster demo. It is quicker than Create, but copies have
// the same keys. In virtual time it creates a new home, because the shared certificates are not valid then.
func Copy(t testing.TB) homedir.Home {
	t.Helper()
	home := filepath.Join(t.TempDir(), "home")
	if time.Now().Year() < 2026 { // virtual time begins in 2000
		if err := create(t.Context(), "demo", "web-1", home, ""); err != nil {
			t.Fatal(err)
		}
		return homedir.Home(home)
	}
	entries, err := sharedHome()
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if path := filepath.Join(home, e.path); e.mode.IsDir() {
			err = os.Mkdir(path, e.mode)
		} else {
			err = os.WriteFile(path, e.content, e.mode)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return homedir.Home(home)
}
