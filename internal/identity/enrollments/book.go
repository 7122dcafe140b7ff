package enrollments

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/pki"
)

// Book holds the enrollment list of a keeper in memory and on disk. It is safe for concurrent use.
type Book struct {
	path    string
	cluster pki.ClusterID

	mu      sync.Mutex
	list    List
	isDirty bool // the list has changes that are not on disk

	writeMu sync.Mutex // serializes Save; waiting callers share the next write
}

type bookBody struct {
	Format      uint     `cbor:"1,keyasint"`
	Cluster     [32]byte `cbor:"2,keyasint"`
	Enrollments []byte   `cbor:"3,keyasint"` // encoded List
}

const bookFormat = 1

// Open reads the book at path. On an error it also returns an empty book, which the lists of other keepers
// fill again.
func Open(path string, cluster pki.ClusterID) (*Book, error) {
	b := &Book{path: path, cluster: cluster}
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return b, nil
	}
	var body bookBody
	if err == nil {
		err = cose.Unmarshal(raw, &body)
	}
	if err == nil && (body.Format != bookFormat || body.Cluster != cluster) {
		err = errors.New("the file belongs to another cluster, or was written by a newer version")
	}
	if err == nil {
		b.list, err = Parse(body.Enrollments)
	}
	if err != nil {
		return b, fmt.Errorf("%s: %w", path, err)
	}
	return b, nil
}

// All returns the list. The caller must not modify it.
func (b *Book) All() List {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.list
}

// Add merges enrollments into the list and removes expired entries. It sorts the whole list, so add many
// enrollments in one call. The next Save writes them to disk.
func (b *Book) Add(now time.Time, more ...Enrollment) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.replaceLocked(b.list.Merge(more...).WithoutExpired(now))
}

func (b *Book) replaceLocked(next List) {
	b.isDirty = b.isDirty || !slices.EqualFunc(next, b.list, isSame)
	b.list = next
}

// Remove removes an enrollment that Add has added, because the host got no certificate. An earlier enrollment with the
// same key stays.
func (b *Book) Remove(added Enrollment) {
	b.mu.Lock()
	defer b.mu.Unlock()
	isAdded := func(enrollment Enrollment) bool {
		return compareIdentity(enrollment, added) == 0 && enrollment.FirstBegin == added.FirstBegin
	}
	if slices.ContainsFunc(b.list, isAdded) {
		b.list, b.isDirty = slices.DeleteFunc(slices.Clone(b.list), isAdded), true
	}
}

// Save returns after all changes so far are on disk.
func (b *Book) Save() error {
	b.writeMu.Lock()
	defer b.writeMu.Unlock()
	b.mu.Lock()
	all, dirty := b.list, b.isDirty
	b.isDirty = false
	b.mu.Unlock()
	if !dirty {
		return nil
	}
	err := b.write(all)
	if err != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.isDirty = true
	}
	return err
}

func (b *Book) write(all List) error {
	raw, err := all.Encode()
	if err != nil {
		return err
	}
	file, err := cose.Marshal(bookBody{bookFormat, b.cluster, raw})
	if err != nil {
		return err
	}
	return disk.Write(b.path, file)
}
