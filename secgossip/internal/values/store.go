package values

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// MaxNamesWithText is the maximum number of names that have a text. Keepers refuse a further name.
const MaxNamesWithText = 64

// ErrFull is returned if a client sets a new name while MaxNamesWithText names have a value.
var ErrFull = fmt.Errorf("%d names have a value, which is the limit: remove a value with `secgossip unset NAME`",
	MaxNamesWithText)

// Store holds the latest value of each name. Hosts that have received the same values store the same values,
// regardless of the order of arrival. It is safe for concurrent use.
type Store struct {
	trust *pki.Trust
	files *persist.Files

	mu      sync.Mutex
	byName  map[string]*Value
	refused map[string]*Value // stranded values that members have sent
}

// NewStore returns an empty store that writes its values to files.
func NewStore(trust *pki.Trust, files *persist.Files) *Store {
	return &Store{trust: trust, files: files, byName: make(map[string]*Value), refused: make(map[string]*Value)}
}

// Get returns the value of a name, which may be an unset value. It returns nil if the name is unknown.
func (s *Store) Get(name string) *Value {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byName[name]
}

// getLatest is like Get, but also searches the archive.
func (s *Store) getLatest(name string) *Value {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.getLatestLocked(name)
}

func (s *Store) getLatestLocked(name string) *Value {
	if v := s.byName[name]; v != nil {
		return v
	}
	return s.findArchivedLocked(name)
}

// List returns all values, ordered by name. It includes unset values.
func (s *Store) List() []*Value {
	s.mu.Lock()
	defer s.mu.Unlock()
	return sortByName(s.byName)
}

// isEmpty reports whether the store has no value, not even an unset value.
func (s *Store) isEmpty() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.byName) == 0
}

func sortByName(byName map[string]*Value) []*Value {
	return slices.SortedFunc(maps.Values(byName), func(a, b *Value) int { return cmp.Compare(a.Name, b.Name) })
}

// Digest returns the SHA-256 of the digests of all values.
func (s *Store) Digest() [32]byte {
	hash := sha256.New()
	for _, v := range s.List() {
		hash.Write(v.Digest[:])
	}
	return [32]byte(hash.Sum(nil))
}

// A change is a value that the store has accepted.
type change struct {
	value       *Value
	formerValue *Value // nil if the name was unknown
}

// mergeResult is the result of Store.merge.
type mergeResult struct {
	changes     []change
	corrections []*Value // archived values that are newer than the other host's values
	err         error    // errRefused if a value does not verify and is not stranded
}

// merge verifies the values of another host, and stores each value that replaces the stored value of its name. If the
// write fails, the values still take effect, and Save writes them later.
func (s *Store) merge(items [][]byte, now time.Time) (result mergeResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for pair := range slices.Chunk(items[:len(items)&^1], 2) {
		signed, err := wire.ParseValue(pair[0])
		former := s.byName[signed.Name]
		if err != nil || former != nil && compareValues(signed, former.SignedValue) <= 0 {
			continue
		}
		v, err := verifyKeepingStranded(s.trust, pair[0], pair[1], now)
		if v == nil {
			s.files.Folder.Logger.Debug("value refused", slog.String("value", signed.Name), slog.Any("error", err))
			result.err = errRefused
			continue
		}
		if latest := s.getLatestLocked(v.Name); latest != nil && latest.isNewerThan(v) {
			if v.IsSet() {
				result.corrections = append(result.corrections, latest)
			}
			continue
		}
		if err != nil {
			s.noteStrandedLocked(v)
			continue
		}
		removed := putValue(s.byName, v)
		s.archiveLocked(removed)
		if removed != v || former != nil {
			result.changes = append(result.changes, change{v, former})
		}
	}
	if len(result.changes) > 0 {
		_ = s.writeLocked(s.byName)
	}
	return result
}

// errWrite is returned if a keeper cannot write a value to its disk.
var errWrite = errors.New("writing the value")

// addOwnValue stores a value that this keeper has signed, and writes it to disk. It changes nothing if the write fails,
// or if the stored value of the name is not older. It returns the value that was stored before the call.
func (s *Store) addOwnValue(v *Value) (former *Value, isStored bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	former = s.byName[v.Name]
	if !v.isNewerThan(former) {
		return former, false, nil
	}
	next := maps.Clone(s.byName)
	isNewName := v.IsSet() && (former == nil || !former.IsSet())
	if isNewName && countSet(s.byName) >= MaxNamesWithText {
		return former, false, ErrFull
	}
	s.archiveLocked(putValue(next, v))
	if err := s.writeLocked(next); err != nil {
		return former, false, fmt.Errorf("%w: %w", errWrite, err)
	}
	s.byName = next
	return former, true, nil
}

func countSet(byName map[string]*Value) (count int) {
	for _, v := range byName {
		if v.IsSet() {
			count++
		}
	}
	return count
}

// putValue adds v to the map. Above wire.MaxValues names it removes the oldest unset value, or the oldest value if all
// are set. It returns the removed value, which may be v, or nil.
func putValue(byName map[string]*Value, v *Value) (removed *Value) {
	byName[v.Name] = v
	if len(byName) <= wire.MaxValues {
		return nil
	}
	oldest := slices.MinFunc(sortByName(byName), func(a, b *Value) int {
		return cmp.Or(cmp.Compare(min(len(a.Text), 1), min(len(b.Text), 1)),
			compareValues(a.SignedValue, b.SignedValue))
	})
	delete(byName, oldest.Name)
	return oldest
}

// removeInvalidated removes the values that a trust list has invalidated. An attacker who has stolen a keeper may have
// set them.
func (s *Store) removeInvalidated() {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := len(s.byName)
	maps.DeleteFunc(s.byName, func(_ string, v *Value) bool { return v.isInvalidatedByTrustList(s.trust) })
	if count := before - len(s.byName); count > 0 {
		s.files.Folder.Logger.Warn("values removed, because a trust list revoked their clients",
			slog.Int("count", count))
		_ = s.writeLocked(s.byName)
	}
}
