package members

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/secgossip/secgossip/internal/cose"
)

const (
	// MaxTagsSize is the maximum encoded size of all tags of a node, in bytes.
	MaxTagsSize = 4 << 10

	maxTags    = cose.MaxPairs
	maxTagName = 64
)

// ErrTags is returned if tags are invalid or exceed a limit.
var ErrTags = errors.New("tags refused")

// CheckTags validates tags. Its error lists all problems and wraps ErrTags.
func CheckTags(tags map[string]string) error {
	var problems []error
	if len(tags) > maxTags {
		problems = append(problems, fmt.Errorf("%d tags are too many; the limit is %d", len(tags), maxTags))
	}
	for name, value := range tags {
		switch {
		case name == "" || len(name) > maxTagName:
			problems = append(problems, fmt.Errorf("tag name %q: must be 1 to %d bytes long", name, maxTagName))
		case !isPrintableTag(name) || !isPrintableTag(value):
			problems = append(problems, fmt.Errorf("tag %q: must contain only printable text", name))
		}
	}
	if len(problems) == 0 {
		if raw, err := cose.Marshal(tags); err != nil || len(raw) > MaxTagsSize {
			problems = append(problems, fmt.Errorf("tags take %d bytes in total; the limit is %d",
				len(raw), MaxTagsSize))
		}
	}
	if len(problems) == 0 {
		return nil
	}
	return fmt.Errorf("%w%.0w", errors.Join(problems...), ErrTags)
}

// EncodeTags encodes validated tags as a deterministic CBOR map. It returns nil if there are no tags.
func EncodeTags(tags map[string]string) []byte {
	if len(tags) == 0 {
		return nil
	}
	raw, err := cose.Marshal(tags)
	if err != nil {
		panic("internal error: encoding checked tags: " + err.Error())
	}
	return raw
}

// decodeTags decodes and validates the result of EncodeTags.
func decodeTags(raw []byte) (map[string]string, error) {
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
	return tags, CheckTags(tags)
}

// isPrintableTag reports whether s is valid UTF-8 without control characters. This matters because tags
// appear in terminals, logs and the environment of handlers.
func isPrintableTag(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl)
}
