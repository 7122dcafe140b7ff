// Package tags validates and encodes the tags of nodes, which are name-value pairs such as role=web.
//
// [Own] holds the tags of the local node and saves the changes that clients make. [Metadata] and
// [FromMetadata] convert between tags and memberlist's metadata.
package tags

import (
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/secgossip/secgossip/internal/cose"
)

const (
	// MaxSize is the maximum encoded size of all tags of a node, in bytes.
	MaxSize = 4 << 10

	maxTags = cose.MaxPairs
	maxName = 64
)

// ErrRefused is returned if tags are invalid or exceed a limit.
var ErrRefused = errors.New("tags refused")

// Check validates tags. Its error lists all problems and wraps ErrRefused.
func Check(tags map[string]string) error {
	var problems []error
	if len(tags) > maxTags {
		problems = append(problems, fmt.Errorf("%d tags: at most %d", len(tags), maxTags))
	}
	for name, value := range tags {
		switch {
		case name == "" || len(name) > maxName:
			problems = append(problems, fmt.Errorf("tag name %q: 1 to %d bytes", name, maxName))
		case !isPrintableTag(name) || !isPrintableTag(value):
			problems = append(problems, fmt.Errorf("tag %q: not printable text", name))
		}
	}
	if len(problems) == 0 {
		if raw, err := cose.Marshal(tags); err != nil || len(raw) > MaxSize {
			problems = append(problems, fmt.Errorf("tags take %d bytes, at most %d in all", len(raw), MaxSize))
		}
	}
	if len(problems) == 0 {
		return nil
	}
	return fmt.Errorf("%w%.0w", errors.Join(problems...), ErrRefused)
}

// Encode encodes validated tags as a deterministic CBOR map. It returns nil if there are no tags.
func Encode(tags map[string]string) []byte {
	if len(tags) == 0 {
		return nil
	}
	raw, err := cose.Marshal(tags)
	if err != nil {
		panic("internal error: encoding checked tags: " + err.Error())
	}
	return raw
}

// Decode decodes and validates the result of Encode.
func Decode(raw []byte) (map[string]string, error) {
	if len(raw) == 0 {
		return map[string]string{}, nil
	}
	var tags map[string]string
	if err := cose.Unmarshal(raw, &tags); err != nil {
		return nil, fmt.Errorf("tags: %w", err)
	}
	if len(tags) == 0 {
		return nil, errors.New("tags: not in their only allowed encoding") // an empty set must be encoded as zero bytes
	}
	return tags, Check(tags)
}

// isPrintableTag reports whether s is valid UTF-8 without control characters. This matters because tags
// appear in terminals, logs and the environment of handlers.
func isPrintableTag(s string) bool {
	if !utf8.ValidString(s) {
		return false
	}
	for _, r := range s {
		if r < 0x20 || r == 0x7f || (r >= 0x80 && r < 0xa0) {
			return false
		}
	}
	return true
}
