package members

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
)

func TestBadTagsAreRefused(t *testing.T) {
	many := make(map[string]string)
	for i := range maxTags + 1 {
		many[fmt.Sprint("t", i)] = ""
	}
	for name, tags := range map[string]map[string]string{
		"no name":              {"": "x"},
		"long name":            {strings.Repeat("n", maxTagName+1): "x"},
		"newline in the value": {"n": "a\nb"},
		"escape in the name":   {"\x1b[2J": "x"},
		"NUL":                  {"n": "\x00"},
		"C1 control":           {"n": "\u009b31m"},
		"not UTF-8":            {"n": "\xff"},
		"too many":             many,
		"too large together":   {"a": strings.Repeat("a", MaxTagsSize/2), "b": strings.Repeat("b", MaxTagsSize/2)},
	} {
		if err := CheckTags(tags); !errors.Is(err, ErrTags) {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestTagsSurviveTheWire(t *testing.T) {
	most := make(map[string]string)
	for i := range maxTags {
		most[fmt.Sprint("t", i)] = ""
	}
	for _, tags := range []map[string]string{{}, {"role": "web"}, {"a": "", "ü": "x=1,y\t"[:5]}, most} {
		if err := CheckTags(tags); err != nil {
			t.Fatal(err)
		}
		got, err := decodeTags(EncodeTags(tags))
		if err != nil || !maps.Equal(got, tags) {
			t.Errorf("got %v, %v, want %v", got, err, tags)
		}
	}
}

// Every problem is named, not the first one only.
func TestAllProblemsOfTagsAreReported(t *testing.T) {
	err := CheckTags(map[string]string{"": "x", "n": "a\nb"})
	if err == nil || strings.Count(err.Error(), "\n") != 1 {
		t.Errorf("got %v, want two problems", err)
	}
}

func FuzzTagsHaveOneEncoding(f *testing.F) {
	f.Add(EncodeTags(map[string]string{"role": "web", "zone": "a"}))
	f.Add([]byte{0xa1, 0x61, 'a', 0x60})
	f.Fuzz(func(t *testing.T, meta []byte) {
		tags, err := decodeTags(meta)
		if err == nil && !bytes.Equal(EncodeTags(tags), meta) {
			t.Errorf("%x has a second encoding", meta)
		}
	})
}
