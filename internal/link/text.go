package link

import "strings"

// Text returns text as valid UTF-8, truncated to the given limit in bytes.
func Text(text string, most int) string {
	text = strings.ToValidUTF8(text, "?")
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:most], "")
}

// Names truncates list to MaxHandlers entries, and each entry to MaxName bytes.
func Names(list []string) (out []string) {
	for _, text := range list[:min(len(list), MaxHandlers)] {
		out = append(out, Text(text, MaxName))
	}
	return out
}
