package watchcmd

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// Threat L07: another user could replace the folder with a link, and so choose the file that root overwrites.
func TestListNeedsAFolderThatOthersCannotReplace(t *testing.T) {
	const otherID = 4321
	user, group := os.Geteuid(), os.Getegid()
	for name, parent := range map[string]struct {
		mode        fs.FileMode
		user, group int
		isRefused   bool
	}{
		"private":       {0o755, user, group, false},
		"own group":     {0o775, user, group, false},
		"sticky":        {0o777 | fs.ModeSticky, user, group, false},
		"open":          {0o777, user, group, true},
		"another group": {0o775, user, otherID, true},
		"another owner": {0o755, otherID, group, true},
	} {
		t.Run(name, func(t *testing.T) {
			above := t.TempDir()
			folder := filepath.Join(above, "lists")
			check(t, errors.Join(os.Mkdir(folder, 0o755), os.Chmod(above, parent.mode)))
			if err := os.Chown(above, parent.user, parent.group); err != nil {
				missing.SkipPrivilegedf(t, "changing an owner needs root: %v", err)
			}
			_, err := followOwnLinks(filepath.Join(folder, "hosts"))
			isRefused := err != nil && strings.Contains(err.Error(), "another user can replace the folder "+folder)
			if isRefused != parent.isRefused || (err != nil && !isRefused) {
				t.Errorf("got %v, want a refusal: %t", err, parent.isRefused)
			}
		})
	}
}
