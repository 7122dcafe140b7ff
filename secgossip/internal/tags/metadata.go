package tags

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/memberlist"
)

// memberlist has room for 512 bytes of metadata in what it says of a node. Tags that do not fit are
// represented there by one more, which tells how many bytes all tags have and their SHA-256: it is signed
// with the others, and members fetch all by that. Version 1.0 shows it as it is.
const (
	overflowTag = "..."

	// What version 1.0 accepts of metadata.
	metadataTags  = 32
	metadataValue = 255
)

// Reference names all tags of a node of which metadata has some. The zero value names none.
type Reference struct {
	Size   int
	Digest [sha256.Size]byte
}

// ReferenceTo returns the name of encoded tags.
func ReferenceTo(raw []byte) Reference { return Reference{len(raw), sha256.Sum256(raw)} }

func (w Reference) String() string { return fmt.Sprintf("%d %x", w.Size, w.Digest) }

func parseReference(s string) (w Reference, ok bool) {
	size, digest, _ := strings.Cut(s, " ")
	raw, _ := hex.DecodeString(digest)
	if w.Size, _ = strconv.Atoi(size); len(raw) != len(w.Digest) || w.Size <= 0 || w.Size > MaxSize {
		return Reference{}, false
	}
	w.Digest = [sha256.Size]byte(raw)
	if w.String() != s {
		return Reference{}, false
	}
	return w, true
}

// Metadata returns what memberlist says of a node with these tags: all, or the shortest.
func Metadata(tags map[string]string) []byte {
	all := Encode(tags)
	if fitsMetadata(tags) {
		return all
	}
	some := map[string]string{overflowTag: ReferenceTo(all).String()}
	names := slices.SortedFunc(maps.Keys(tags), func(a, b string) int {
		return cmp.Or(cmp.Compare(len(a)+len(tags[a]), len(b)+len(tags[b])), cmp.Compare(a, b))
	})
	for _, name := range names {
		if name == overflowTag {
			continue
		}
		some[name] = tags[name]
		if !fitsMetadata(some) {
			delete(some, name)
			break
		}
	}
	return Encode(some)
}

func fitsMetadata(tags map[string]string) bool {
	for _, value := range tags {
		if len(value) > metadataValue {
			return false
		}
	}
	return len(tags) <= metadataTags && len(Encode(tags)) <= memberlist.MetaMaxSize
}

// FromMetadata reads and checks what memberlist says of a node. If those are not all tags, it says which
// must be fetched.
func FromMetadata(metadata []byte) (map[string]string, Reference, error) {
	tags, err := Decode(metadata)
	if err != nil {
		return nil, Reference{}, err
	}
	whole, ok := parseReference(tags[overflowTag])
	if ok {
		delete(tags, overflowTag)
	}
	return tags, whole, nil
}
