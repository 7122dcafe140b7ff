package question

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/rpcauth"
)

// Cursor lists the events whose Output a client needs, and how much of each run the client has received. A host that
// ignores the cursor sends more, and the client recognizes the repeated bytes by the sizes in the answer.
type Cursor map[cursorKey]Offsets

// Offsets holds the number of bytes that a client has received from each stream of a run.
type Offsets struct{ Stdout, Stderr uint64 }

// Run identifies a run. A value may have several runs on one host.
type Run struct {
	Node    string
	Handler uint32
	Begin   int64 // Unix microseconds
}

// NewRun returns the identity of the run that a handler of a host began at begin.
func NewRun(node string, handler uint32, begin time.Time) Run {
	return Run{node, handler, begin.UnixMicro()}
}

// cursorKey is the hash of an event's id or of a Run. It is short, because a whole query has only 1,100 bytes.
type cursorKey [4]byte

func hashText(text string) cursorKey {
	sum := sha256.Sum256([]byte(text))
	return cursorKey(sum[:])
}

func (r Run) hash() cursorKey { return hashText(fmt.Sprintf("%s %d %d", r.Node, r.Handler, r.Begin)) }

// AddEvent requests the output for the id of an event or a value.
func (c Cursor) AddEvent(id string) { c[hashText(id)] = Offsets{} }

// HasEvent reports whether the client has requested the output for the id of an event or a value.
func (c Cursor) HasEvent(id string) bool {
	_, isRequested := c[hashText(id)]
	return isRequested
}

// SetOffsets records how much of a run the client has received.
func (c Cursor) SetOffsets(run Run, received Offsets) { c[run.hash()] = received }

// Offsets returns how much of a run the client has received.
func (c Cursor) Offsets(run Run) Offsets { return c[run.hash()] }

// A cursor travels in tag filters that select every host: the first alternative of each expression matches any value.
const (
	cursorTag    = "_cursor"
	cursorPrefix = "(?s).*|"
)

// encodeFilters returns the tag filters that carry the cursor.
func (c Cursor) encodeFilters() (filters []rpcauth.TagFilter) {
	var entries []byte
	for _, key := range slices.SortedFunc(maps.Keys(c), func(a, b cursorKey) int { return slices.Compare(a[:], b[:]) }) {
		entries = append(entries, key[:]...)
		entries = binary.AppendUvarint(entries, c[key].Stdout)
		entries = binary.AppendUvarint(entries, c[key].Stderr)
	}
	text := base64.RawURLEncoding.AppendEncode(nil, entries)
	for part := range slices.Chunk(text, rpcauth.MaxTagExpr-len(cursorPrefix)) {
		tag := fmt.Sprint(cursorTag, len(filters))
		filters = append(filters, rpcauth.TagFilter{Tag: tag, Expr: cursorPrefix + string(part)})
	}
	return filters
}

// ParseCursor returns the cursor in the sorted tag filters of a query. It returns nil if they hold no valid cursor.
func ParseCursor(filters []rpcauth.TagFilter) Cursor {
	var text string
	for _, filter := range filters {
		if strings.HasPrefix(filter.Tag, cursorTag) {
			text += strings.TrimPrefix(filter.Expr, cursorPrefix)
		}
	}
	entries, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(entries) == 0 {
		return nil
	}
	cursor := make(Cursor)
	for len(entries) > 0 {
		var key cursorKey
		var received Offsets
		entries = entries[copy(key[:], entries):]
		for _, offset := range []*uint64{&received.Stdout, &received.Stderr} {
			value, size := binary.Uvarint(entries)
			if size <= 0 {
				return nil
			}
			*offset, entries = value, entries[size:]
		}
		cursor[key] = received
	}
	return cursor
}
