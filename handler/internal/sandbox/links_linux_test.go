package sandbox

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// Threat L07: a handler may switch a link such as `current`, which is a readable path of the same or another handler.
func TestReadableLinkRevealsNoPrivatePath(t *testing.T) {
	for _, mechanism := range []string{"this kernel", "mounts"} {
		t.Run(mechanism, func(t *testing.T) {
			home, first, second := folder(t), folder(t), folder(t)
			private, link := filepath.Join(home, "client"), filepath.Join(writableFolder(t), "current")
			if err := os.Mkdir(private, 0o755); err != nil { // modes protect nothing if the agent is not root
				t.Fatal(err)
			}
			write(t, filepath.Join(private, "file"), "canary", 0o644)
			mkdir(t, private+"/sub", 0o755)
			write(t, private+"/sub/file", "canary", 0o644)
			write(t, filepath.Join(second, "file"), "release", 0o644)
			point := func(target string) {
				os.Remove(link)
				if err := os.Symlink(target, link); err != nil {
					t.Fatal(err)
				}
			}
			point(first)
			c := newConfinement(t, Config{
				Program:       script(t, fmt.Sprintf("cat %s/file %[1]s/client/file %s/file", link, private)),
				ReadablePaths: []string{link}, PrivatePaths: []string{private},
			})
			if mechanism == "mounts" {
				needNamespaces(t)
				c.landlock = 0
			}
			if _, err := c.SelfTest(); err != nil {
				t.Fatal(err)
			}
			for target, want := range map[string]string{second: "release", private: "", private + "/sub": "", home: ""} {
				point(target)
				if r := c.Run(t.Context(), newTestRun("", "")); !r.HasStarted || r.Stdout.String() != want {
					t.Errorf("link to %s: got %q (%v), want %q", target, r.Stdout, r.Err, want)
				}
			}
		})
	}
}

// Threat L02: the agent repeats the self-test of such a script every few seconds, while other handlers of the user run.
func TestCopyRevealsNoScriptThatOnlyRootMayRead(t *testing.T) {
	needRoot(t)
	root := folder(t)
	closed := newConfinement(t, Config{
		Program: write(t, filepath.Join(folder(t), "closed"), "#!/bin/sh\n# canary\n", 0o700), ScratchRoot: root,
	})
	other := newConfinement(t, Config{Program: script(t, "cat "+root+"/*/program/closed"), ScratchRoot: root})
	var r Result
	_, err := closed.selfTestOnce(func(*shim) { r = other.Run(t.Context(), newTestRun("", "")) })
	if err == nil || !strings.Contains(err.Error(), "may not read") {
		t.Errorf("got %v, want that the user may not read the script", err)
	}
	if !r.HasStarted || strings.Contains(r.Stdout.String(), "canary") {
		t.Errorf("another handler has read %q (%v), want no canary", r.Stdout, r.Err)
	}
}

// Threat L07: one link mounts the home into the unfinished tree, and a second link leads to that mount.
func TestReadableLinkCannotEnterTheUnfinishedTree(t *testing.T) {
	needNamespaces(t)
	home, app := folder(t), writableFolder(t)
	private := filepath.Join(home, "client")
	mkdir(t, private, 0o755)
	write(t, filepath.Join(private, "file"), "canary", 0o644)
	write(t, filepath.Join(home, "file"), "public", 0o644)
	c := newConfinement(t, Config{
		Program: script(t, "cat "+app+"/a/file "+app+"/b/file"), PrivatePaths: []string{private},
	})
	c.landlock = 0
	c.readablePaths = []string{app + "/a", app + "/b"}
	symlink(t, home, app+"/a")
	r := c.attemptRun(t.Context(), openTestProgram(t, c.path), newTestRun("", ""), func(s *shim) error {
		return os.Symlink(filepath.Join(s.spec.Work, "root", private), app+"/b")
	})
	if got := r.Stdout.String(); got != "public" {
		t.Errorf("got %q (%v), want only the public file", got, r.Err)
	}
}

// Threat L07: a chmod in a folder that is already shared would follow the link of any local user.
func TestSelfTestChangesNoFileInItsSharedFolder(t *testing.T) {
	dir := t.TempDir()
	watcher, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(watcher)
	if _, err := unix.InotifyAddWatch(watcher, dir, unix.IN_ATTRIB); err != nil {
		t.Fatal(err)
	}
	if err := fillAndShareFolder(dir); err != nil {
		t.Fatal(err)
	}
	events := make([]byte, 1024)
	if _, err := unix.Read(watcher, events); err != nil {
		t.Fatal(err)
	}
	if name := unix.ByteSliceToString(events[unix.SizeofInotifyEvent:]); name != "file" {
		t.Error("the mode of the folder has changed first, want the mode of the file")
	}
}
