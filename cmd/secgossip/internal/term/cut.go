package term

import "fmt"

// CutText returns the first limit characters of an untrusted text. If the text is longer, it appends a mark. It does
// not escape the text.
func CutText(text string, limit int) string {
	if short := fmt.Sprintf("%.*s", limit, text); short != text {
		return short + " [truncated]"
	}
	return text
}
