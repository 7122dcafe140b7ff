package home

import (
	"errors"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/secgossip/secgossip/internal/disk"
	"github.com/secgossip/secgossip/keyring"
)

// Recover completes or undoes what a killed process has left half-done in this home and in its state directory.
// Only the holder of Lock may call it. Where this process may not write it changes nothing: all readers find
// the files that count.
func (h Home) Recover(dir StateDir) error {
	problems := []error{h.finishReseal(), disk.Recover(string(h)), disk.Recover(h.clientFolder()), h.recoverRoot()}
	if dir != h.Inside() {
		problems = append(problems, disk.Recover(string(dir)))
	}
	return errors.Join(problems...)
}

// Sweep removes the temporary files that a killed process has left beside the keyring. Only the holder of the
// lock of the state directory may call it: those of a running agent look the same.
func (h Home) Sweep(dir StateDir) error {
	if !homeFileExists(dir.statePath("node")) {
		return nil // a client's home, or no agent has used dir yet
	}
	return keyring.RemoveTemporary(dir.statePath(fileKeyring))
}

// Earlier releases filled node.new/ when they sealed the files of a node anew, and exchanged it for node/. A kill
// left one of
//
//	node/                   as it was, and perhaps a part of node.new/
//	node.old/, node.new/    and node.new/ is whole: nothing was renamed before it was
//	node/                   the new one, and perhaps node.old/
//
// Files that are no secret were linked. Operators use the same names when they exchange a node by hand.
const (
	nodeNew = "node.new"
	nodeOld = "node.old"
)

// isResealInterrupted reports whether that was killed between its two renames.
func (h Home) isResealInterrupted() bool {
	return !homeFileExists(h.rawPath("node")) && homeFileExists(h.rawPath(nodeOld)) && homeFileExists(h.rawPath(nodeNew))
}

func (h Home) rawPath(name string) string { return filepath.Join(string(h), name) }

// redirectAfterReseal returns where a file lies then.
func (h Home) redirectAfterReseal(name string) string {
	if top, below, _ := strings.Cut(name, "/"); top == "node" && h.isResealInterrupted() {
		return path.Join(nodeNew, below)
	}
	return name
}

// finishReseal puts that right.
func (h Home) finishReseal() error {
	if h.isResealInterrupted() {
		if err := errors.Join(os.Rename(h.rawPath(nodeNew), h.rawPath("node")), disk.SyncFolder(string(h))); err != nil {
			return err
		}
	}
	if !homeFileExists(h.rawPath("node")) {
		return nil
	}
	var problems []error
	for _, left := range []string{h.rawPath(nodeNew), h.rawPath(nodeOld)} {
		if homeFileExists(left) && h.isResealLeftover(left) {
			problems = append(problems, os.RemoveAll(left))
		}
	}
	return errors.Join(problems...)
}

// isResealLeftover reports whether a folder is what an earlier release has left, and no operator's.
func (h Home) isResealLeftover(folder string) bool {
	theirs, err := os.Stat(filepath.Join(folder, path.Base(fileNodeCert)))
	if err != nil {
		return errors.Is(err, os.ErrNotExist) // half-filled, or half-removed
	}
	ours, err := os.Stat(h.rawPath(fileNodeCert))
	return err == nil && os.SameFile(ours, theirs)
}
