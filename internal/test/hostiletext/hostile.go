// Package hostiletext generates test strings that attempt injection into shells, terminals, logs and JSON.
package hostiletext

import (
	"math/rand/v2"
	"strings"
)

// parts holds the fragments of the texts. CANARY is a placeholder for a file that a successful injection
// would create.
var parts = []string{
	// Shells.
	"$(touch CANARY)", "`touch CANARY`", ";touch CANARY;", "|touch CANARY", "&& touch CANARY", "\ntouch CANARY\n", "> CANARY", "<(touch CANARY)",
	"${IFS}", "$'\\x41'", "'", "\"", "\\", "*", "?", "~", "#", "!", "{a,b}", "--help", "-e", "%s%n", "() { :; }; touch CANARY",
	// Terminals.
	"\x1b[2J", "\x1b]0;title\a", "\x1b]52;c;dG91Y2g=\a", "\x1bP+q\x1b\\", "\u009b31m", "\r", "\b\b\b", "\a", "\x7f", "\x0e", "\f", "\v",
	// Bidirectional controls and invisible characters.
	"\u202e", "\u2066", "\u2069", "\u200f", "\u200b", "\ufeff", "\u2028", "\u2029", "\u0085",
	// Lines and fields.
	"\n", "\r\n", "\t", "\x00", "\n2026-11-28T00:00:00Z level=ERROR msg=forged", "time=x level=INFO msg=\"user event\"", "a=b,c=d",
	// JSON, HTML and YAML.
	"\"}", "{\"event\":\"user\"}", "\\u0000", "\\", "]", "</script>", "<!--", "&amp;", "null", "\"},{\"name\":\"x", "---\n- run: x",
	// Invalid UTF-8.
	"\xff", "\xc0\xaf", "\xed\xa0\x80", "\xf8\x88\x80\x80\x80", "\xe2\x82", "\x80",
	// Harmless text.
	"web-1", "deploy", "Grüße", "日本語", "👩‍🚀", " ", "a", "0",
}

// Texts returns count texts, determined by seed. The first texts are the single fragments, and the rest are
// random combinations, some of them long. CANARY is replaced with file.
func Texts(seed uint64, count int, file string) []string {
	random := rand.New(rand.NewPCG(seed, 0))
	var texts []string
	for len(texts) < count {
		var text strings.Builder
		switch n := len(texts); {
		case n < len(parts):
			text.WriteString(parts[n])
		case n%50 == 0:
			for text.Len() < 4096 {
				text.WriteString(parts[random.IntN(len(parts))])
			}
		default:
			for range 1 + random.IntN(8) {
				text.WriteString(parts[random.IntN(len(parts))])
			}
		}
		texts = append(texts, strings.ReplaceAll(text.String(), "CANARY", file))
	}
	return texts
}
