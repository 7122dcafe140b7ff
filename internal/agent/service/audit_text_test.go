package service

import "testing"

func TestShortenedAuditTextShowsItsCut(t *testing.T) {
	for text, want := range map[string]string{
		"grants [monitor]":   "grants [monitor]",
		"grants [a b admin]": "gran [truncated]",
		"abcéfghijklmnopq":   "abc [truncated]",
	} {
		if got := shortenAuditText(text, 16); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
