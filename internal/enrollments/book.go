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
	"github.com/secgossip/secgossip/internal/disk"
	"github.com/secgossip/secgossip/pki"
)

// Book is what a keeper knows, in memory and on its disk. It is safe for concurrent use.
type Book struct {
	path    string
	cluster pki.ClusterID

	mu      sync.Mutex
	list    List
	isDirty bool // there is something in it that is not on disk

	writeMu sync.Mutex // who waits for it shares the next write
}

type bookBody struct {
	Format  uint     `cbor:"1,keyasint"`
	Cluster [32]byte `cbor:"2,keyasint"`
	All     []byte   `cbor:"3,keyasint"` // a List
}

const bookFormat = 1

// Open reads the book at path. After an error it is empty, and the other keepers fill it again.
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
		err = errors.New("of another cluster or a later version")
	}
	if err == nil {
		b.list, err = Parse(body.All)
	}
	if err != nil {
		return b, fmt.Errorf("%s: %w", path, err)
	}
	return b, nil
}

// All returns the list. Do not change it.
func (b *Book) All() List {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.list
}

// Add takes in more enrollments, and forgets those that are no longer of use. It sorts the whole list, so add many
// enrollments by one call. They are on disk after the next Save.
func (b *Book) Add(now time.Time, more ...Enrollment) {
	b.mu.Lock()
	defer b.mu.Unlock()
	next := b.list.Merge(more...).WithoutExpired(now)
	b.isDirty = b.isDirty || !slices.EqualFunc(next, b.list, isSame)
	b.list = next
}

// Remove removes an enrollment that Add has added, because the host got no certificate. An earlier enrollment with the
// same key stays.
func (b *Book) Remove(who Enrollment) {
	b.mu.Lock()
	defer b.mu.Unlock()
	isWho := func(one Enrollment) bool { return compareIdentity(one, who) == 0 && one.FirstBegin == who.FirstBegin }
	if slices.ContainsFunc(b.list, isWho) {
		b.list, b.isDirty = slices.DeleteFunc(slices.Clone(b.list), isWho), true
	}
}

// Save returns when all that was added so far is on disk.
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
