// Package sanitize prepares untrusted text for output.
package sanitize

import (
	"fmt"
	"unicode"
	"unicode/utf8"

	"github.com/secgossip/secgossip/internal/parse/pattern"
)

// secretPattern matches an invitation, a token, an age identity, or a PEM block with a private key or a packed home.
// An error may have cut off the end.
var secretPattern = pattern.New(
	`(?i)(sg[it]_|AGE-SECRET-KEY-)[\w-]{16,}|BEGIN[A-Z -]*PRIVATE[A-Z -]*-----[^-"]+(-----END[A-Z ]*)?`)

// HasSecret reports whether text contains an invitation, a token or a private key.
func HasSecret(text string) bool { return secretPattern().MatchString(text) }

// HideSecrets removes the secrets that a user has passed as arguments, because CI systems store the errors of a job.
func HideSecrets(text string) string { return secretPattern().ReplaceAllString(text, "<secret>") }

// EscapeJSON escapes the control and direction characters that package json leaves in strings, because a terminal
// would obey them. The result decodes to the same value.
func EscapeJSON(encoded []byte) []byte {
	escaped := make([]byte, 0, len(encoded))
	for _, r := range string(encoded) {
		if r > '~' && unicode.In(r, unicode.Cc, unicode.Bidi_Control) {
			escaped = fmt.Appendf(escaped, `\u%04x`, r)
		} else {
			escaped = utf8.AppendRune(escaped, r)
		}
	}
	return escaped
}
