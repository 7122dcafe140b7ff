package audit

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// fill fills the file system of dir until free is called.
func fill(t *testing.T, dir string) (free func()) {
	t.Helper()
	path := filepath.Join(dir, "filler")
	file, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for err == nil {
		_, err = file.Write(make([]byte, 4096))
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	return func() {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
}

// No record is lost if the disk is full when the log starts its first or a later file.
func TestNewFileIsRetriedAfterFullDisk(t *testing.T) {
	for name, before := range map[string]int{"first": 0, "later": maxFileSize} {
		dir := t.TempDir()
		if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=3m"); err != nil {
			t.Skip("mounting a small disk takes root: ", err)
		}
		t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
		l, count := openTestLog(t, dir), 0
		add := func(records int) {
			for range records {
				l.Add(Record{Action: "event", Name: "deploy", Actor: "operator"})
			}
			count += records
		}
		for int(l.size) < before {
			add(5000)
			if l.Flush() != nil {
				t.Fatal("the disk is full too soon")
			}
		}
		free := fill(t, dir)
		add(1)
		for range 2 {
			if err := l.Flush(); !errors.Is(err, syscall.ENOSPC) {
				t.Fatalf("%s: got %v, want %v", name, err, syscall.ENOSPC)
			}
		}
		free()
		if err := l.Flush(); err != nil {
			t.Errorf("%s: with space: %v", name, err)
		}
		add(1)
		if err := l.Close(); err != nil {
			t.Error(err)
		}
		l = openTestLog(t, dir)
		add(1)
		if err := l.Close(); err != nil {
			t.Error(err)
		}
		all, _, err := read(dir)
		events := 0
		for _, r := range all {
			if r.Action == "event" {
				events++
			}
		}
		if err != nil || events != count {
			t.Errorf("%s: got %d events and %v, want %d", name, events, err, count)
		}
		if away, _ := filepath.Glob(filepath.Join(dir, formerPrefix+"*")); len(away) > 0 {
			t.Errorf("%s: the node's own records count as those of former keys: %q", name, away)
		}
	}
}
