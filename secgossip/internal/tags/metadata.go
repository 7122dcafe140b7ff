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

// memberlist allows 512 bytes of metadata per node. If the tags do not fit, the metadata contains
// overflowTag, whose value is the size and SHA-256 of all tags. This tag is signed with the metadata, and
// members use it to fetch the full set. Version 1.0 shows it as a normal tag.
const (
	overflowTag = "..."

	// Limits of version 1.0 on the number of tags and the length of a value in metadata.
	metadataTags  = 32
	metadataValue = 255
)

// Reference identifies the full set of a node's tags when its metadata holds only a part. The zero value
// means that the metadata is complete.
type Reference struct {
	Size   int
	Digest [sha256.Size]byte
}

// ReferenceTo returns the Reference for encoded tags.
func ReferenceTo(raw []byte) Reference { return Reference{len(raw), sha256.Sum256(raw)} }

// String returns the value of overflowTag: the size and the digest in hex.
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

// Metadata returns the memberlist metadata for tags. If the tags do not all fit, it contains the shortest
// tags and overflowTag.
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

// FromMetadata decodes and validates memberlist metadata. If the metadata is incomplete, it also returns the
// Reference of the full set of tags.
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
