package handler

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/secgossip/secgossip/internal/test/fixture"
)

func TestRunFailsIfItsActionMountsOnAWritableFolder(t *testing.T) {
	skipIfShort(t)
	if !fixture.WithOwnAccounts(t) { // for its mount namespace
		return
	}
	ask := installAskProgram(t)
	places := map[string]bool{"a b/backup": true, "a b": true, "a b/backup/day": true, "a b/back": false}
	for place, isMissed := range places {
		root := folder(t)
		backup, target := filepath.Join(root, "a b/backup"), filepath.Join(root, place)
		for _, path := range []string{"a b", "a b/back", "a b/backup", "a b/backup/day"} {
			mkdir(t, filepath.Join(root, path), 0o777)
		}
		t.Cleanup(func() { _ = syscall.Unmount(target, syscall.MNT_DETACH) }) // the folder is removed anyway
		spec := everyEvent(ask + " mount; true")
		spec.Settings = Settings{User: "deploy", Writable: []string{backup}}
		spec.Settings.Actions = map[string]string{"mount": fmt.Sprintf("mount -t tmpfs -o size=64k disk %q", target)}
		got := runConfig(t, Config{Specs: []Spec{spec}}, Event{Kind: KindUser, Name: "x"})
		hasRequestFailed := strings.Contains(got.Stdout.String(), "-1 it has mounted a disk on ")
		if got.Done() == isMissed || hasRequestFailed != isMissed ||
			strings.Contains(got.formatFailure(), "use one action") != isMissed {
			t.Errorf("%s: got %q and %q, expected a failure: %t", place, got.formatFailure(), got.Stdout, isMissed)
		}
	}
}

func TestRunMayUseADiskFromBeforeItsStart(t *testing.T) {
	skipIfShort(t)
	if !fixture.WithOwnAccounts(t) {
		return
	}
	disk, backup := filepath.Join(folder(t), "disk"), folder(t)
	mkdir(t, disk, 0o777)
	if err := syscall.Mount(disk, backup, "", syscall.MS_BIND, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(backup, syscall.MNT_DETACH) }) // the folder is removed anyway
	spec := everyEvent(installAskProgram(t) + " remount; echo saved > " + backup + "/file")
	spec.Settings = Settings{User: "deploy", Writable: []string{backup}}
	spec.Settings.Actions = map[string]string{"remount": "umount " + backup + "; mount --bind " + disk + " " + backup}
	got := runConfig(t, Config{Specs: []Spec{spec}}, Event{Kind: KindUser, Name: "x"})
	if !got.Done() || len(got.Notes) > 0 || !fileExists(disk+"/file") {
		t.Errorf("got %q and the notes %q, expected a file on the disk", got.formatFailure(), got.Notes)
	}
}
