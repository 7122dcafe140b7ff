package home

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/secgossip/secgossip/internal/disk"
	"github.com/secgossip/secgossip/internal/shell"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

// StateDir is the folder that an agent writes to. It holds state/, runner/ and the
// keyring in node/. It is the home itself, or another folder: then the agent writes
// nothing to the home, which may be read-only.
type StateDir string

// The state directory of the home that a package installs, by the file system hierarchy:
// it is used when it is there.
const (
	InstalledHome     = "/etc/secgossip"
	InstalledStateDir = "/var/lib/secgossip"
)

// StateDir is the state directory of this home. setting is what the operator has named,
// empty for the default: $STATE_DIRECTORY, which systemd sets for StateDirectory=; or
// /var/lib/secgossip for /etc/secgossip, if that folder is there; or else the home.
//
// A home that has state keeps it, unless the folder that would be used has some too:
// nothing is forgotten, and no event is run twice, when the default changes under an agent.
func (h Home) StateDir(setting string) StateDir {
	named := setting
	if named == "" {
		// systemd separates several by colons.
		named, _, _ = strings.Cut(os.Getenv("STATE_DIRECTORY"), ":")
	}
	if real, err := h.resolve(); named == "" && err == nil && real == InstalledHome && homeFileExists(InstalledStateDir) {
		named = InstalledStateDir
	}
	dir := StateDir(filepath.Clean(named))
	if named == "" || sameFolder(named, string(h)) || h.Inside().hasState() && !dir.hasState() {
		return h.Inside()
	}
	return dir
}

func sameFolder(a, b string) bool {
	first, err := os.Stat(a)
	second, otherErr := os.Stat(b)
	return err == nil && otherErr == nil && os.SameFile(first, second)
}

// Inside is the state directory of a home that holds its own state.
func (h Home) Inside() StateDir { return StateDir(h) }

// hasState reports whether an agent has left anything in it.
func (d StateDir) hasState() bool {
	for _, folder := range []string{d.State(), d.Runner()} {
		if entries, err := os.ReadDir(folder); err == nil && len(entries) > 0 {
			return true
		}
	}
	return false
}

func (d StateDir) statePath(name string) string { return Home(d).filePath(name) }

// State is the folder for what an agent's network process remembers.
func (d StateDir) State() string { return d.statePath(dirState) }

// Runner is the folder for what an agent's runner remembers. The network process cannot
// reach it: what is there decides which programs run again.
func (d StateDir) Runner() string { return d.statePath(dirRunner) }

// Socket is the path by which this host asks the agent that uses the folder.
func (d StateDir) Socket() string { return d.statePath(fileSocket) }

// Keyring are the files of the keyring: the version in use and the one before it.
func (d StateDir) Keyring() []string {
	return []string{d.statePath(fileKeyring), d.statePath(fileKeyringPrevious)}
}

// Private are the folders in it that nobody but the agent may look into.
func (d StateDir) Private() []string { return Home(d).Private() }

// CheckWritable says what to do if it is on a file system that is read-only.
func (d StateDir) CheckWritable() error {
	for _, path := range []string{string(d), d.statePath("node"), d.State()} {
		if err := checkWritable(path); err != nil {
			return &Problem{
				Err: fmt.Errorf("%s: %w, and an agent writes there", path, err),
				Next: "name a folder that can be written by --state-dir, in a container one on a volume, such as " + InstalledStateDir +
					": the home may then stay as it is",
			}
		}
	}
	return nil
}

// Explain adds to an error of writing there that the disk is full what to do about it.
func (d StateDir) Explain(err error) error {
	if !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
		return err
	}
	return &Problem{Err: err, Next: disk.Remedy(err)}
}

// Make makes a state directory outside a home, unless it is there. Others must not be able
// to write to it. What is in it is as closed as a home is.
func (d StateDir) Make() error {
	err := os.MkdirAll(string(d), 0o700)
	if err == nil {
		var info fs.FileInfo
		if info, err = os.Stat(string(d)); err == nil {
			err = checkTrusted(string(d), info, os.Geteuid())
		}
	}
	for _, folder := range []string{d.statePath("node"), d.State()} {
		if err == nil {
			err = os.MkdirAll(folder, 0o700)
		}
	}
	if err != nil {
		return &Problem{
			Err:  fmt.Errorf("state directory: %w", err),
			Next: "name a folder that the user who starts the agent can write to by --state-dir",
		}
	}
	return nil
}

// MakeRunner makes the folder of the runner, unless it is there. It must be ours alone:
// what is in it decides which programs run again.
func (d StateDir) MakeRunner() error {
	if err := os.Mkdir(d.Runner(), 0o700); err == nil || !errors.Is(err, fs.ErrExist) {
		return err
	}
	return d.checkRunner()
}

func (d StateDir) checkRunner() error {
	path := d.Runner()
	info, err := os.Lstat(path)
	switch {
	case err != nil:
		return err
	case !info.IsDir() || info.Mode().Perm()&0o077 != 0:
		err = fmt.Errorf("%q: %w: it is not a folder of ours alone; run: chmod 0700 %s", path, keyring.ErrPermissions, shell.Quote(path))
	default:
		err = checkOwner(path)
	}
	if err != nil {
		return &Problem{
			Err:  err,
			Next: "give it to the user that starts the agent; or remove it: then no event from before the next start is run",
		}
	}
	return nil
}

// currentKeyring opens the keyring in use, and says where that is: an agent that has not
// run yet with this state directory has it in its home.
func (h Home) currentKeyring(dir StateDir, o unlocker, trust *pki.Trust) (*keyring.File, StateDir, error) {
	if dir == h.Inside() {
		ring, err := h.openKeyring(dir, o)
		return ring, dir, err
	}
	ring, err := keyring.OpenFile(dir.statePath(fileKeyring), o.Locker)
	if err == nil {
		if err = secgossip.CheckKeyring(ring.Keyring(), trust); err == nil {
			return ring, dir, nil
		}
		ring.Keyring().Destroy()
	}
	for _, another := range []error{fs.ErrNotExist, keyring.ErrWrongKey, keyring.ErrDamaged, pki.ErrForeign} {
		if errors.Is(err, another) { // nobody's, or that of a home that was here before
			ring, err = h.openKeyring(h.Inside(), o)
			return ring, h.Inside(), err
		}
	}
	return nil, "", h.explainFileError(fileKeyring, err)
}

// copyKeyringToStateDir puts the keyring that the home was made with into a state directory that has
// none of this node's. An agent that keeps its epochs in memory leaves none in the home.
func (h Home) copyKeyringToStateDir(dir StateDir, o unlocker, trust *pki.Trust, inMemory bool) error {
	if dir == h.Inside() {
		return nil
	}
	ring, from, err := h.currentKeyring(dir, o, trust)
	if err != nil {
		return err
	}
	defer ring.Keyring().Destroy()
	if from == dir {
		return nil
	}
	if err := dir.removeKeyring(); err != nil {
		return err
	}
	var left error
	if inMemory { // first, or a kill would leave them in the home for good
		left = ring.MemoryOnly()
	}
	if _, err := keyring.CreateFile(dir.statePath(fileKeyring), o.Locker, ring.Keyring()); err != nil {
		return errors.Join(left, err)
	}
	if left != nil {
		return &Problem{Err: left, Next: "with `keyring: memory` the home must be writable at the first start: its epochs are removed"}
	}
	return nil
}

func (d StateDir) removeKeyring() error {
	var problems []error
	for _, path := range d.Keyring() {
		if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
			problems = append(problems, err)
		}
	}
	return errors.Join(problems...)
}
