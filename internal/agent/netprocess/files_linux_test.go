package netprocess

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestFolderOfAMissingLinkTargetIsFound(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	check(t, err)
	t.Chdir(dir)
	check(t, errors.Join(
		os.Mkdir("etc", 0o755), os.Mkdir("run", 0o755), os.Symlink("../run/late", "etc/relative"),
		os.Symlink(dir+"/etc/relative", "etc/chain"), os.Symlink("../none/late", "etc/lost"),
		os.Symlink("loop", "etc/loop"),
	))
	for name, want := range map[string]string{
		"absent": dir + "/etc", "relative": dir + "/run", "chain": dir + "/run", "lost": "", "loop": "",
	} {
		if got := linkTargetFolder(filepath.Join(dir, "etc", name)); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
