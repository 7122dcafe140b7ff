package site

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/identity/homedir"
)

func TestApplySucceedsAfterAFailedRestore(t *testing.T) {
	s := staging{home: newHome(t), rename: os.Rename}
	order := Order{Files: filesOf("signers/a", "1", "signers/b", "1")}
	changes, _, err := planChanges(s.home, order, folders)
	must(t, err)
	must(t, s.stageFiles(changes))
	err = s.crashAfter(1).commitOrRestore(changes, succeed, succeed, new(Report))
	const want = "cannot restore the previous files"
	if !strings.Contains(fmt.Sprint(err), want) {
		t.Fatalf("got %v, want %q", err, want)
	}
	expectReport(t, s.home, order, Report{New: []string{"signers/a", "signers/b"}})
}

func TestApplySucceedsWhenTheObstacleIsGone(t *testing.T) {
	s := staging{home: newHome(t)}
	order := Order{Files: filesOf("signers/a", "1")}
	expectError := func(want string) {
		t.Helper()
		_, err := Apply(homedir.Home(s.home), order, new(fakeAgent))
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Fatalf("got %v, want %q", err, want)
		}
	}
	lock, err := lockOf(s.home).Lock()
	must(t, err)
	expectError("another apply")
	lock.Close()
	lockedFolder := string(lockOf(s.home))
	must(t, os.Rename(lockedFolder, lockedFolder+".old"))
	expectError("no such file or directory")
	must(t, os.Rename(lockedFolder+".old", lockedFolder))
	writeFiles(t, s.pathOf(""), fileUndo, "[")
	expectError("remove it, and apply the folder again")
	must(t, os.Remove(s.pathOf(fileUndo)))
	expectReport(t, s.home, order, Report{New: []string{"signers/a"}})
}
