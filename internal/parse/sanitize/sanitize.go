// Package sanitize prepares untrusted text for output.
package sanitize

import (
	"bytes"
	"fmt"
	"strings"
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

// CI systems obey commands in the output of a job, for example to set the variables of its later steps.
var (
	// ciCommandPattern matches the commands of GitHub Actions, Azure Pipelines and TeamCity that work within a line.
	ciCommandPattern = pattern.New(`##(vso|teamcity)?\[`)
	// leadingCICommandPattern matches the other commands of GitHub Actions, such as ::error::. It matches no IPv6
	// address, because the name of each command has a character that is not a hexadecimal digit.
	leadingCICommandPattern = pattern.New(`(?i)^( *):(:[a-f]*[g-z-])`)
)

// DisarmCICommands puts a backslash into each command of a CI system in a line of printable text.
func DisarmCICommands(line string) string {
	if strings.Contains(line, "##") {
		line = ciCommandPattern().ReplaceAllString(line, `##$1\[`)
	}
	if strings.Contains(line, "::") {
		line = leadingCICommandPattern().ReplaceAllString(line, `$1:\$2`)
	}
	return line
}

// EscapeJSON escapes the control and direction characters that package json leaves in strings, because a terminal
// would obey them. It also escapes the commands of CI systems. The result decodes to the same value.
func EscapeJSON(encoded []byte) []byte {
	escaped := make([]byte, 0, len(encoded))
	for _, r := range string(encoded) {
		if r > '~' && unicode.In(r, unicode.Cc, unicode.Bidi_Control) {
			escaped = fmt.Appendf(escaped, `\u%04x`, r)
		} else {
			escaped = utf8.AppendRune(escaped, r)
		}
	}
	if !bytes.Contains(escaped, []byte("##")) { // the usual case, for each line of a JSON log
		return escaped
	}
	return ciCommandPattern().ReplaceAll(escaped, []byte(`#\u0023$1[`))
}
