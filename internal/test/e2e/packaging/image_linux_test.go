package packaging

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// The test resolves the image as a container engine would. Package lab tests that an agent runs in an
// otherwise empty container.
func TestImageRunsItsProgram(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("another root file system needs root")
	}
	dir := t.TempDir()
	unpack(t, find(t, ".oci.tar"), dir)
	// blob returns the path of the blob with the given digest, after verifying its content.
	blob := func(digest string) string {
		t.Helper()
		path := filepath.Join(dir, "blobs", strings.Replace(digest, ":", "/", 1))
		content, err := os.ReadFile(path)
		if err != nil || fmt.Sprintf("sha256:%x", sha256.Sum256(content)) != digest {
			t.Fatalf("%s: %v, or another content", digest, err)
		}
		return path
	}
	type part struct{ Digest string }
	var index struct{ Manifests []part }
	read(t, filepath.Join(dir, "index.json"), &index)
	var manifest struct {
		Config part
		Layers []part
	}
	read(t, blob(index.Manifests[0].Digest), &manifest)
	// Docker's classic image store reads only manifest.json.
	var docker []struct {
		Config           string
		RepoTags, Layers []string
	}
	read(t, filepath.Join(dir, "manifest.json"), &docker)
	if got := docker[0]; len(got.RepoTags) != 1 || filepath.Join(dir, got.Config) != blob(manifest.Config.Digest) ||
		len(got.Layers) != 1 || filepath.Join(dir, got.Layers[0]) != blob(manifest.Layers[0].Digest) {
		t.Errorf("manifest.json has %+v, want a name and the blobs of %+v", got, manifest)
	}
	var image struct {
		Config struct{ Entrypoint, Env []string }
	}
	read(t, blob(manifest.Config.Digest), &image)
	root := t.TempDir()
	for _, layer := range manifest.Layers {
		unpack(t, blob(layer.Digest), root)
	}
	program := exec.Command(image.Config.Entrypoint[0], "version")
	program.Env, program.Dir, program.SysProcAttr = image.Config.Env, "/", &syscall.SysProcAttr{Chroot: root}
	if out, err := program.CombinedOutput(); err != nil || !strings.HasPrefix(string(out), "secgossip ") {
		t.Errorf("%v: %s", err, out)
	}
}

func unpack(t *testing.T, archive, dir string) {
	t.Helper()
	if out, err := exec.Command("tar", "-xf", archive, "-C", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func read(t *testing.T, path string, into any) {
	t.Helper()
	content, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(content, into)
	}
	if err != nil {
		t.Fatal(err)
	}
}
