package succession

import (
	"bytes"
	"strings"
	"testing"
)

func TestProblemIsTruncatedAtCharacterBoundary(t *testing.T) {
	raw, err := State{Root: [16]byte{1}, Problem: strings.Repeat("é", 200)}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	got, err := ParseState(raw)
	if err != nil || got.Root != ([16]byte{1}) || got.Problem != strings.Repeat("é", maxProblemLength/2) {
		t.Errorf("got %+v, %v", got, err)
	}
}

// Each state that parses has exactly one encoding.
func FuzzReadThenAnswerIsTheSame(f *testing.F) {
	for _, s := range []State{{}, {Root: [16]byte{1}, IsReady: true, IsReplaced: true, Issuer: [16]byte{2}, Problem: "disk full"}} {
		raw, err := s.Encode()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(raw)
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		s, err := ParseState(raw)
		if err != nil {
			return
		}
		if again, err := s.Encode(); err != nil || !bytes.Equal(again, raw) {
			t.Errorf("%x reads as %+v, which is %x (%v)", raw, s, again, err)
		}
	})
}
