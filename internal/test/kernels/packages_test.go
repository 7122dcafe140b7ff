package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// useAptSources gives apt private sources, with a local repository for each label. It returns the URL of each label.
func useAptSources(t *testing.T, labels ...string) map[string]string {
	t.Helper()
	if _, err := exec.LookPath("apt-get"); err != nil {
		missing.Skipf(t, "no apt here: %v", err)
	}
	dir := t.TempDir()
	files := map[string]string{"apt.conf": fmt.Sprintf(aptConfig, dir), "status": "", "lists/partial/.keep": ""}
	urls := make(map[string]string)
	for _, label := range labels {
		urls[label] = "file:" + filepath.Join(dir, label) + "/"
		files["sources.list"] += "deb [trusted=yes] " + urls[label] + " ./\n"
		files[label+"/Release"] = "Label: " + label + "\nDate: Thu, 01 Jan 2015 00:00:00 UTC\n"
		files[label+"/Packages"] = aptStatus
	}
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	// With -c, the file has the last word, so that the machine's hooks do not run.
	config := filepath.Join(dir, "apt.conf")
	t.Setenv("APT_CONFIG", config)
	if _, err := captureOutput(t.Context(), exec.CommandContext(t.Context(), "apt-get", "-c", config, "update")); err != nil {
		t.Fatal(err)
	}
	return urls
}

func TestMirrorComesFromTheAptSources(t *testing.T) {
	urls := useAptSources(t, "Debian-Security", "Debian")
	if got, err := findMirror(t.Context()); err != nil || got != urls["Debian"] {
		t.Errorf("got %q, %v, want %q", got, err, urls["Debian"])
	}
}

func TestMachineWithoutDebianNeedsTheMirrorFlag(t *testing.T) {
	useAptSources(t, "Ubuntu")
	if got, err := findMirror(t.Context()); err == nil || !strings.Contains(err.Error(), "-mirror URL") {
		t.Errorf("got %q, %v, want an error that names the flag", got, err)
	}
}
