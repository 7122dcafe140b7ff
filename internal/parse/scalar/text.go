package scalar

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// isBlank reports whether r is whitespace, or an invisible character that web pages and word processors add
// to text.
func isBlank(r rune) bool {
	return unicode.IsSpace(r) || r == '\u200b' || r == '\u2060' || r == '\ufeff' || r == '\u00ad'
}

// Trim removes whitespace and invisible characters from both ends of text.
func Trim(text string) string { return strings.TrimFunc(text, isBlank) }

// TrimInvisible is like Trim for a quoted text, in which ordinary spaces are intentional. It trims an end
// only if the whitespace there includes a non-ASCII character, such as a no-break space.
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

// NormalizeNFC returns text in Unicode normal form NFC. Some systems encode é as one code point and others as
// two, which look the same.
func NormalizeNFC(text string) string { return norm.NFC.String(text) }

// Typographic quotes, as word processors insert them. Languages pair them differently, so each may open or
// close a text.
const (
	doubleQuotes = "“”„‟«»"
	singleQuotes = "‘’‚‛"
)

// Unquote trims text and removes typographic quotes that enclose the whole text. It returns an error if an
// opening typographic quote is not closed.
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
		case next < 0 && first != '’': // ’ may be an apostrophe, as in ’90s
			return "", fmt.Errorf(
				"%.64q: the opening curly quote is never closed; use a straight quote (\") at both ends", text)
		}
	}
	return text, nil
}

// ParseText applies Unquote and NormalizeNFC, so that texts that look the same compare equal.
func ParseText(text string) (string, error) {
	text, err := Unquote(text)
	return NormalizeNFC(text), err
}

// ParsePair parses NAME=VALUE.
func ParsePair(text string) (name, value string, err error) {
	if text, err = ParseText(text); err != nil {
		return "", "", err
	}
	name, value, ok := strings.Cut(text, "=")
	name = Trim(name)
	if !ok || name == "" {
		if name, value, ok := strings.Cut(text, ":"); ok && name != "" {
			return "", "", fmt.Errorf("%.64q: expected NAME=VALUE; write %s=%s", text, Trim(name), Trim(value))
		}
		return "", "", fmt.Errorf("%.64q: expected NAME=VALUE", text)
	}
	value, err = ParseText(value)
	return name, value, err
}
