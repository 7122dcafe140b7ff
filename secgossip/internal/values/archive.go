package values

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"slices"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Hosts exchange at most wire.MaxValues names, so a Store moves its oldest unset values to an archive on disk. A
// host that was off may still have an old text for such a name. The archive prevents that text from returning.

// archiveFiles is the number of files of the archive. Each file holds wire.MaxValues names, so the archive holds
// more than 50,000 names. The files are small, so that a change writes little and the archive needs no memory.
const archiveFiles = 256

func archiveFile(name string) string {
	return fmt.Sprintf("%s-unset-%02x", File, int(sha256.Sum256([]byte(name))[0])%archiveFiles)
}

// readArchiveLocked returns the values of one file of the archive, except values that a trust list has invalidated.
func (s *Store) readArchiveLocked(file string) (map[string]*Value, error) {
	byName := make(map[string]*Value)
	err := s.files.Folder.Load(file, wire.MaxValuesBody, func(body []byte) error {
		all, err := s.parseFile(body)
		for _, v := range slices.DeleteFunc(all, func(v *Value) bool { return v.isInvalidatedByTrustList(s.trust) }) {
			byName[v.Name] = v
		}
		return err
	})
	return byName, err
}

// findArchivedLocked returns the archived value of a name, or nil.
func (s *Store) findArchivedLocked(name string) *Value {
	byName, err := s.readArchiveLocked(archiveFile(name))
	if err != nil {
		s.files.Folder.Logger.Warn("cannot read the archive of unset values", slog.Any("error", err))
	}
	return byName[name]
}

// archiveLocked adds an unset value to the archive. It only logs an error, because other hosts archive the value too.
func (s *Store) archiveLocked(v *Value) {
	if v == nil || v.IsSet() {
		return
	}
	file := archiveFile(v.Name)
	byName, err := s.readArchiveLocked(file)
	if err == nil && v.isNewerThan(byName[v.Name]) {
		putValue(byName, v)
		var body []byte
		if body, err = encodeFile(byName); err == nil {
			err = s.files.Folder.Write(file, body)
		}
	}
	if err != nil {
		s.files.Folder.Logger.Warn("cannot archive an unset value",
			slog.String("value", v.Name), slog.Any("error", err))
	}
}
