package term

import (
	"strings"
	"testing"
)

func TestUnprintableTextFromTheNetworkIsEscaped(t *testing.T) {
	for text, want := range map[string]string{
		"web-1":           "web-1",
		"größe":           "größe",
		"\x1b[2Jweb":      `"\x1b[2Jweb"`,
		"a\tb":            `"a\tb"`,
		"a\nb":            `"a\nb"`,
		"\u202ebew":       `"\u202ebew"`, // right-to-left override
		"a\u00a0b":        `"a\u00a0b"`,
		"\xff":            `"\xff"`,
		"\u200b":          `"\u200b"`,
		"":                "",
		"with \"quotes\"": `with "quotes"`,
	} {
		if got := SafeText(text); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
	if got, want := SafeLines("one\n\x1btwo"), "one\n  \"\\x1btwo\""; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPayloadsAreShownOnOneLine(t *testing.T) {
	for payload, want := range map[string]string{
		"v1.2.3": "v1.2.3", "two\nlines": "74776f0a6c696e6573", "": "",
		"\x1b" + strings.Repeat("x", 40): "1b" + strings.Repeat("78", 31) + "…",
	} {
		if got := PayloadText([]byte(payload)); got != want {
			t.Errorf("%q: got %s, want %s", payload, got, want)
		}
	}
}
