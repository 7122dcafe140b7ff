package diagnose

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/fixture"
)

func TestNoteAboutAVolatileFileNamesTmpfiles(t *testing.T) {
	link := filepath.Join(t.TempDir(), "lock")
	fixture.Symlink(t, "/dev/shm", link)
	for path, expected := range map[string]string{
		"/run/secgossip-test.lock": "add the line 'f /run/secgossip-test.lock - nobody' to /etc/tmpfiles.d/",
		"/tmp/secgossip-test.lock": "add the line 'f /tmp/secgossip-test.lock - nobody' to /etc/tmpfiles.d/",
		"/dev/shm":                 "ensure that a service or /etc/tmpfiles.d creates that path",
		"/etc/secgossip-test.lock": "",
	} {
		notes, _ := explainStderr("flock: cannot open lock file "+path+": Read-only file system", 66)
		if !strings.Contains(notes[0], expected) || strings.Contains(notes[0], "tmpfiles.d") != (expected != "") {
			t.Errorf("%s: got the note %q, expected %q", path, notes[0], expected)
		}
	}
	// Like /var/lock, the link leads into a volatile folder.
	got := adviseTmpfiles(link+"/secgossip-test.lock", "")
	if !strings.Contains(got, "'f /dev/shm/secgossip-test.lock ") {
		t.Errorf("got %q, expected a line with the target of the link", got)
	}
}
