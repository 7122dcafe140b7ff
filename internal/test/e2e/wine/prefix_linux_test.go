package wine

import (
	"errors"
	"flag"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/secgossip/secgossip/internal/test/lab"
)

var programs = flag.String("programs", "", "`FOLDER` with secgossip.exe and disk.test.exe")

var linux lab.Binary

func TestMain(m *testing.M) { os.Exit(linux.Run(m)) }

// startWine creates a Wine prefix (the files and the registry of a Windows system), which lasts until the test ends. It
// returns the wrapper command that runs a program there.
func startWine(t *testing.T) (wrapper []string) {
	t.Helper()
	prefix := t.TempDir()
	// The overrides keep Wine from downloading Mono and Gecko, and from changing the user's menus.
	env := []string{"env", "WINEPREFIX=" + prefix, "WINEDEBUG=-all", "DISPLAY=", "WAYLAND_DISPLAY=",
		"WINEDLLOVERRIDES=mscoree,mshtml,winemenubuilder.exe="}
	run := func(argv ...string) error { // without pipes, because Wine's services would keep them open
		return exec.Command(env[0], slices.Concat(env[1:], argv)...).Run()
	}
	t.Cleanup(func() {
		_ = run("wineserver", "--kill") // affects only this prefix, and fails if the server has not started
		_ = run("wineserver", "--wait")
	})
	if err := errors.Join(run("wineserver", "--persistent"), run("wine", "wineboot", "--init")); err != nil {
		t.Fatal("cannot start Wine: ", err)
	}
	library := filepath.Join(prefix, "drive_c/windows/system32/bcryptprimitives.dll")
	if _, err := os.Stat(library); errors.Is(err, fs.ErrNotExist) {
		if err := os.WriteFile(library, prngLibrary(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return append(env, "wine")
}

func TestWindowsBuild(t *testing.T) {
	if *programs == "" {
		t.Skip("needs the programs for Windows: make wine runs it")
	}
	wrapper := startWine(t)
	t.Run("files", func(t *testing.T) {
		argv := append(slices.Clone(wrapper), filepath.Join(*programs, "disk.test.exe"), "-test.v", "-test.short")
		out, err := exec.CommandContext(t.Context(), argv[0], argv[1:]...).CombinedOutput()
		t.Logf("%s", out)
		if err != nil {
			t.Error(err)
		}
	})
	c := startCluster(t, wrapper)
	c.runSubtest(t, "commands", (*cluster).testCommands)
	c.runSubtest(t, "renewal", (*cluster).testRenewal)
	c.runSubtest(t, "hints", (*cluster).testHints)
	c.runSubtest(t, "secret of a job", (*cluster).testSecretOfAJob)
	c.runSubtest(t, "public key file", (*cluster).testPublicKeyFile)
	c.runSubtest(t, "eviction", (*cluster).testEviction)
}
