package sandbox

import (
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/host/confine"
	ordinary "github.com/secgossip/secgossip/internal/test/container"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// forEachFileMechanism runs test with the mechanism of this kernel, and with a mountTree.
func forEachFileMechanism(t *testing.T, config Config, test func(*testing.T, *Confinement)) {
	needNamespaces(t)
	for name, landlock := range map[string]int{"this host": confine.LandlockABI(), "no Landlock": 0} {
		t.Run(name, func(t *testing.T) {
			c := newConfinement(t, config)
			c.landlock = landlock
			test(t, c)
		})
	}
}

// Threat L08: the handler's user owns both folders, so only the mounts can protect the outside folder.
func TestEscapeByAChangedModeFails(t *testing.T) {
	inside, outside := writableFolder(t), writableFolder(t)
	program := script(t, "for dir in "+inside+" "+outside+`; do chmod 751 "$dir"; touch -d @1 "$dir"; done`)
	forEachFileMechanism(t, Config{Program: program, WritablePaths: []string{inside}}, func(t *testing.T, c *Confinement) {
		r := c.Run(t.Context(), newTestRun("x", ""))
		for dir, want := range map[string]bool{inside: true, outside: false} {
			info, err := os.Stat(dir)
			if err != nil {
				t.Fatal(err)
			}
			if (info.Mode().Perm() == 0o751) != want || (info.ModTime().Unix() == 1) != want {
				t.Errorf("%s: got %v and %v, want a change: %t (%v, %s)", dir, info.Mode(), info.ModTime(), want, r.Err, r.Stderr)
			}
		}
	})
}

func TestLayerFilesNamesMissingReadOnlyMounts(t *testing.T) {
	if confine.LandlockABI() == 0 {
		missing.Skipf(t, "needs Landlock")
	}
	for want, c := range map[string]container{
		", and read-only mounts":                    {},
		"not protected: the host refuses open_tree": {RefusedCalls: []uintptr{unix.SYS_MOUNT_SETATTR}},
		"not protected: there is no mount namespace": {
			Keep: ordinary.Capabilities, RefusedCalls: ordinary.RefusedCalls,
		},
	} {
		c.Program, c.PrivatePath = "/bin/true", folder(t)
		got := c.runContainer(t)
		i := slices.IndexFunc(got.Layers, func(layer Layer) bool { return layer.Name == layerFiles })
		if i < 0 || !got.Layers[i].Enforced || !strings.Contains(got.Layers[i].Detail, want) {
			t.Errorf("got %+v, want an enforced layer files with %q", got, want)
		}
	}
}

// A protection must refuse an operation, and not hide a thing.
func TestRunSeesTheDevicesAndNetworkOfTheHost(t *testing.T) {
	network, err := namespaceID("net")
	if err != nil {
		t.Fatal(err)
	}
	program := script(t, "readlink /proc/self/ns/net; test -c /dev/tty && echo device")
	forEachFileMechanism(t, Config{Program: program}, func(t *testing.T, c *Confinement) {
		r := c.Run(t.Context(), newTestRun("x", ""))
		if want := network + "\ndevice\n"; r.Stdout.String() != want {
			t.Errorf("got %q, want %q (%v, %s)", r.Stdout, want, r.Err, r.Stderr)
		}
	})
}
