package hostiletext

import (
	"slices"
	"strings"
	"testing"
)

// Other tests rely on the texts covering every fragment.
func TestTextsHoldEveryPartAndLongOnes(t *testing.T) {
	const count = 200
	texts := Texts(1, count, "/canary")
	if len(texts) != count || !slices.Equal(texts, Texts(1, count, "/canary")) || slices.Equal(texts, Texts(2, count, "/canary")) {
		t.Errorf("got %d texts, want %d, the same for the same seed alone", len(texts), count)
	}
	for _, part := range parts {
		if !slices.Contains(texts, strings.ReplaceAll(part, "CANARY", "/canary")) {
			t.Errorf("%q is not among them by itself", part)
		}
	}
	if !slices.ContainsFunc(texts, func(text string) bool { return len(text) >= 4096 }) {
		t.Error("none is long")
	}
	if slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, "CANARY") }) {
		t.Error("one names no file")
	}
}
