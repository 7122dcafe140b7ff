package shell

import (
	"strings"
	"unicode"
)

// quoteForWindows returns word as one argument for PowerShell. It prefers double quotes, which also work in cmd.exe
// and in the Unix shell of another host. See about_Quoting_Rules in the manual of PowerShell.
func quoteForWindows(word string) string {
	consistsOf := func(marks string) bool {
		return !strings.ContainsFunc(word, func(r rune) bool {
			return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune(marks, r)
		})
	}
	const plain = `/\._-+:=`
	switch {
	case word != "" && consistsOf(plain):
		return word
	case consistsOf(plain+" ,@*?~#&()[]{}'") && !strings.HasSuffix(word, `\`):
		return `"` + word + `"`
	}
	// PowerShell treats typographic quotes like plain quotes.
	return "'" + strings.NewReplacer("'", "''", "‘", "‘‘", "’", "’’", "‚", "‚‚", "‛", "‛‛").Replace(word) + "'"
}
