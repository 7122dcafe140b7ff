// Package persist is what a node reads again when it starts: after a power cut, a full disk,
// or a mistake of somebody who copied folders.
//
// A Folder holds small files that are replaced as a whole. A Journal grows by an entry for
// each event. Clocks outlast a clock that was set back. Unwritten knows which of all that
// the disk does not take at the moment.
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

	"github.com/secgossip/secgossip/internal/disk"
	"github.com/secgossip/secgossip/pki"
)

// Folder is the state folder of a node. Its files say whose they are and have a checksum:
//
//	"sgkept1\n" | cluster id 32 | SHA-256 of cluster id and content 32 | content
//
// The checksum is against damage, not against writers of the folder, who are root or us.
type Folder struct {
	Path    string // empty: nothing is kept
	Cluster pki.ClusterID
	Logger  *slog.Logger
}

const (
	fileMagic = "sgkept1\n"

	// HeaderSize is how many bytes come before the content.
	HeaderSize = len(fileMagic) + 32 + sha256.Size
)

// ErrDamaged says that a file is not as it was written.
var ErrDamaged = errors.New("damaged")

// File is the path of a file in the folder; empty if nothing is kept.
func (f Folder) File(name string) string {
	if f.Path == "" {
		return ""
	}
	return filepath.Join(f.Path, name)
}

// Write replaces a file in one step.
func (f Folder) Write(name string, content []byte) error {
	if f.Path == "" {
		return nil
	}
	return disk.Write(f.File(name), append(Header(f.Cluster, content), content...))
}

// Remove removes a file. One that is not there is no error.
func (f Folder) Remove(name string) error {
	if f.Path == "" {
		return nil
	}
	if err := os.Remove(f.File(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Header is what comes before some content in a cluster's file.
func Header(cluster pki.ClusterID, content []byte) []byte {
	sum := sha256.Sum256(append(bytes.Clone(cluster[:]), content...))
	return append(append([]byte(fileMagic), cluster[:]...), sum[:]...)
}

// Read returns the content of a file, of at most limit bytes. Errors: fs.ErrNotExist,
// ErrDamaged, pki.ErrForeign.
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
	whose := pki.ClusterID(raw[len(fileMagic):])
	if !bytes.Equal(raw[:HeaderSize], Header(whose, content)) {
		return nil, fmt.Errorf("%s: %w: its checksum is another one", path, ErrDamaged)
	}
	if whose != f.Cluster {
		return nil, fmt.Errorf("%s: %w: of %s, and this is %s; move the file away, or use the home that it belongs to",
			path, pki.ErrForeign, whose, f.Cluster)
	}
	return content, nil
}

// Load has the content of a file read by parse. A missing file is no error. A damaged one
// is renamed to NAME.bad, for a later look, and logged; the next start has none. It is an
// error if the file is of another cluster, since then this is not the folder that somebody
// meant, and if the file cannot be read now: what is written next would take its place.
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
		f.Logger.Warn("state file damaged, renamed to .bad: the agent starts without it", slog.Any("error", err))
		return nil
	case err != nil && !errors.Is(err, pki.ErrForeign):
		return fmt.Errorf("reading a state file, without which the agent would forget what is in it: %w", err)
	}
	return err
}
