// Package persist stores the state that a node needs after a restart. It copes with power cuts, full disks,
// and files that were copied from another cluster.
//
// A [Folder] holds small checksummed files that are replaced atomically. A [Journal] appends an entry for
// each accepted event, so that no event is accepted twice. [Clocks] holds the Lamport clocks. [Files] writes
// the state that has changed, and [WriteFailures] tracks the files whose last write failed.
package persist

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/pki"
)

// Folder is the state folder of a node. Each file contains the cluster ID and a checksum:
//
//	"sgkept1\n" | cluster id 32 | SHA-256 of cluster id and content 32 | content
//
// The checksum detects damage. It does not protect against tampering, because only root and the agent can
// write to the folder.
type Folder struct {
	Path    string // if empty, nothing is stored
	Cluster pki.ClusterID
	Logger  *slog.Logger
}

const (
	fileMagic = "sgkept1\n"

	// HeaderSize is the number of bytes before the content of a state file.
	HeaderSize = len(fileMagic) + 32 + sha256.Size
)

// ErrDamaged is returned if a file has a wrong size, a wrong checksum or invalid content.
var ErrDamaged = errors.New("damaged")

// File returns the path of a file in the folder, or "" if the folder has no path.
func (f Folder) File(name string) string {
	if f.Path == "" {
		return ""
	}
	return filepath.Join(f.Path, name)
}

// Write replaces a file atomically.
func (f Folder) Write(name string, content []byte) error {
	if f.Path == "" {
		return nil
	}
	return disk.Write(f.File(name), append(Header(f.Cluster, content), content...))
}

// Remove removes a file. A missing file is not an error.
func (f Folder) Remove(name string) error {
	if f.Path == "" {
		return nil
	}
	if err := os.Remove(f.File(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Header returns the header of a state file with the given cluster and content.
func Header(cluster pki.ClusterID, content []byte) []byte {
	sum := sha256.Sum256(append(bytes.Clone(cluster[:]), content...))
	return append(append([]byte(fileMagic), cluster[:]...), sum[:]...)
}

// Read returns the content of a file, which may have at most limit bytes. The errors include fs.ErrNotExist,
// ErrDamaged and pki.ErrForeign.
func (f Folder) Read(name string, limit int) ([]byte, error) {
	if f.Path == "" {
		return nil, fs.ErrNotExist
	}
	path := f.File(name)
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	raw, err := io.ReadAll(io.LimitReader(file, int64(HeaderSize+limit)+1))
	if err != nil {
		return nil, err
	}
	if len(raw) < HeaderSize || len(raw) > HeaderSize+limit {
		return nil, fmt.Errorf("%s: %w: %d bytes", path, ErrDamaged, len(raw))
	}
	content := raw[HeaderSize:]
	fileCluster := pki.ClusterID(raw[len(fileMagic):])
	if !bytes.Equal(raw[:HeaderSize], Header(fileCluster, content)) {
		return nil, fmt.Errorf("%s: %w: wrong checksum", path, ErrDamaged)
	}
	if fileCluster != f.Cluster {
		return nil, fmt.Errorf("%s: %w: of %s, and this is %s; move the file away, or use the home that it belongs to",
			path, pki.ErrForeign, fileCluster, f.Cluster)
	}
	return content, nil
}

// Load reads a file and passes its content to parse. A missing file is not an error. If the file is damaged
// or parse fails, Load renames it to NAME.bad, logs a warning and returns nil.
//
// Load returns an error if the file belongs to another cluster, because the folder is then probably the wrong
// one. It also returns an error if the file is unreadable, because the next write would overwrite it.
func (f Folder) Load(name string, limit int, parse func([]byte) error) error {
	content, err := f.Read(name, limit)
	if err == nil {
		if err = parse(content); err != nil {
			err = fmt.Errorf("%s: %w: %w", f.File(name), ErrDamaged, err)
		}
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.Is(err, ErrDamaged):
		err = errors.Join(err, os.Rename(f.File(name), f.File(name)+".bad"))
		f.Logger.Warn("state file damaged, renamed to .bad; starting without it", slog.Any("error", err))
		return nil
	case err != nil && !errors.Is(err, pki.ErrForeign):
		return fmt.Errorf("reading a state file, without which the agent would forget what is in it: %w", err)
	}
	return err
}
