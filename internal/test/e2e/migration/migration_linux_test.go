package migration

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/test/firstkeeper"
	"github.com/secgossip/secgossip/internal/test/lab"
)

var program lab.Binary

func TestMain(m *testing.M) { os.Exit(program.Run(m)) }

// host is a single agent whose program is also installed under the name serf.
type host struct {
	*testing.T
	*lab.Lab
	node      *lab.Node
	dir       string // folder for programs; writable only by the test's user
	outputDir string // folder that handlers may write
	text      func(string) string
}

// newHost creates a host without starting its agent. In scripts and settings, DIR and OUT are placeholders
// for its folders.
func newHost(t *testing.T) *host {
	t.Helper()
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	h := &host{T: t, Lab: program.ForTest(t, "migration"), node: &lab.Node{Name: "web-1"}}
	h.Passphrase = firstkeeper.Create(t, "demo", h.PathOf(h.node.Name))
	h.dir, h.outputDir = h.PathOf("handlers"), h.PathOf("output/granted")
	h.must(errors.Join(os.Mkdir(h.outputDir, 0o755), os.Chown(h.outputDir, h.Handlers.UID, h.Handlers.GID), os.Symlink(h.Bin, h.Program("serf"))))
	h.text = strings.NewReplacer("DIR", h.dir, "OUT", h.outputDir).Replace
	return h
}

func (h *host) must(err error) {
	h.Helper()
	if err != nil {
		h.Fatal(err)
	}
}

// write writes an executable file to DIR.
func (h *host) write(name, text string) {
	h.Helper()
	path := h.Program(name)
	h.must(errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(h.text(text)), 0o755)))
}

// writeSettings writes the settings file of the agent.
func (h *host) writeSettings(text string) {
	h.Helper()
	h.must(os.WriteFile(homedir.Home(h.PathOf(h.node.Name)).Config(), []byte(h.text(text)), 0o600))
}

// serf runs `serf` with the given shell arguments, and returns its output and exit code.
func (h *host) serf(ctx context.Context, line string) (stdout string, code int) {
	h.Helper()
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", "serf "+line)
	cmd.Env = append(os.Environ(), "PATH="+h.dir+":"+os.Getenv("PATH"), "SECGOSSIP_HOME="+h.PathOf(h.node.Name), "SERF_RPC_ADDR="+h.node.RPC)
	out, err := cmd.Output()
	if _, ended := errors.AsType[*exec.ExitError](err); err != nil && !ended {
		h.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}
