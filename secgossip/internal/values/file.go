package values

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// File is the name of the state file that holds the values, as a wire.BatchValues.
const File = "values"

// Save retries writing the file after a failed write.
func (s *Store) Save() {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.writeLocked(s.byName)
}

// writeLocked writes the file. After an error, persist.Files.Run calls Save.
func (s *Store) writeLocked(byName map[string]*Value) error {
	body, err := encodeFile(byName)
	return s.files.Save(File, body, err)
}

func encodeFile(byName map[string]*Value) ([]byte, error) {
	return wire.BatchValues.Append(nil, EncodeItems(sortByName(byName)...))
}

// Load reads the values of an earlier run. The trust lists must be loaded already. The errors are
// those of persist.Folder.Load.
func (s *Store) Load() error {
	defer s.removeInvalidated()
	return s.files.Load(File, wire.MaxValuesBody, func(body []byte) error {
		all, err := s.parseFile(body)
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, v := range all {
			s.byName[v.Name] = v
		}
		return err
	})
}

// parseFile parses values that this host has verified earlier. The issuers of their keepers may have expired since.
func (s *Store) parseFile(body []byte) (all []*Value, err error) {
	items, err := wire.BatchValues.Parse(body)
	if err != nil || len(items)%2 != 0 {
		return nil, cmp.Or(err, errors.New("a value has no credential"))
	}
	for pair := range slices.Chunk(items, 2) {
		signed, err := wire.ParseValue(pair[0])
		if err != nil {
			return nil, err
		}
		keeper, err := s.trust.ReadVerified(pair[1])
		if err != nil {
			return nil, err
		}
		all = append(all, &Value{signed, bytes.Clone(pair[1]), keeper})
	}
	return all, nil
}
