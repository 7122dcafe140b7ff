package scalar

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// isBlank reports whether a character shows nothing: blanks of all kinds, and the invisible
// characters that web pages and word processors add to text.
func isBlank(r rune) bool {
	return unicode.IsSpace(r) || r == '\u200b' || r == '\u2060' || r == '\ufeff' || r == '\u00ad'
}

// Trim removes blanks of all kinds from both ends of a text.
func Trim(text string) string { return strings.TrimFunc(text, isBlank) }

// TrimInvisible is Trim for a text in quotes, whose ordinary spaces are meant. It removes the blanks at
// an end if an invisible or no-break one is among them.
func TrimInvisible(text string) string {
	odd := func(r rune) bool { return isBlank(r) && r > '~' }
	if rest := strings.TrimLeftFunc(text, isBlank); strings.ContainsFunc(text[:len(text)-len(rest)], odd) {
		text = rest
	}
	if rest := strings.TrimRightFunc(text, isBlank); strings.ContainsFunc(text[len(rest):], odd) {
		text = rest
	}
	return text
}

// Compose returns text in the normal form NFC. Some systems type é as one character, others as
// e and an accent, and both look the same.
func Compose(text string) string { return norm.NFC.String(text) }

// The quotes of word processors. Languages use them in different pairs, and » also opens.
const (
	doubleQuotes = "“”„‟«»"
	singleQuotes = "‘’‚‛"
)

// Unquote returns a text that was typed without plain quotes. Blanks around the text do not
// count. Quotes of a word processor do not either if they are around the whole text.
func Unquote(text string) (string, error) {
	text = Trim(text)
	first, size := utf8.DecodeRuneInString(text)
	for _, quotes := range []string{doubleQuotes, singleQuotes} {
		if text == "" || !strings.ContainsRune(quotes, first) {
			continue
		}
		rest := text[size:]
		switch next := strings.IndexAny(rest, quotes); {
		case next >= 0 && utf8.RuneCountInString(rest[next:]) == 1:
			return Trim(rest[:next]), nil
		case next < 0 && first != '’': // an apostrophe, as in ’90s
			return "", fmt.Errorf("%.64q: it begins with a quote of a word processor, and has no other; type a plain quote \" at both ends", text)
		}
	}
	return text, nil
}

// ParseText is Unquote and Compose, for texts that are compared with others.
func ParseText(text string) (string, error) {
	text, err := Unquote(text)
	return Compose(text), err
}

// ParsePair reads NAME=VALUE.
func ParsePair(text string) (name, value string, err error) {
	if text, err = ParseText(text); err != nil {
		return "", "", err
	}
	name, value, ok := strings.Cut(text, "=")
	if name = Trim(name); !ok || name == "" {
		if name, value, ok := strings.Cut(text, ":"); ok && name != "" {
			return "", "", fmt.Errorf("%.64q: want NAME=VALUE: write %s=%s", text, Trim(name), Trim(value))
		}
		return "", "", fmt.Errorf("%.64q: want NAME=VALUE", text)
	}
	value, err = ParseText(value)
	return name, value, err
}
