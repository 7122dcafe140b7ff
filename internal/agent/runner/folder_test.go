package runner

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestFolderOfHandlersDelaysOnlyChangesAfterTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFakeNetwork(t)
		h.report(t)
		check(t, os.MkdirAll(h.runner.home.Handlers(), 0o755))
		for i, want := range []time.Duration{0, folderStableTime} {
			check(t, os.WriteFile(filepath.Join(h.runner.home.Handlers(), "README"), make([]byte, i+1), 0o644))
			begun := time.Now()
			check(t, h.runner.updateFolder(h.runner.link.Load()))
			if got := time.Since(begun); got != want {
				t.Errorf("update %d took %v, want %v", i, got, want)
			}
		}
	})
}
