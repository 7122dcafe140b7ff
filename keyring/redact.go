package keyring

import (
	"fmt"
	"io"
	"log/slog"
)

// redactor prints a harmless text, such as a fingerprint, instead of a secret. It covers all fmt verbs, JSON
// and text encoders, and slog. It is embedded by value, so that a copy of a handle is redacted, too.
type redactor struct{ text string }

// String returns the harmless text that replaces the secret, such as a fingerprint, or "none" for a zero value.
func (n redactor) String() string {
	if n.text == "" {
		return "none"
	}
	return n.text
}

// Format writes the result of String for every verb and flag.
func (n redactor) Format(state fmt.State, _ rune) {
	io.WriteString(state, n.String()) // fmt reports write errors itself
}

// MarshalText returns the result of String; encoding/json uses it too.
func (n redactor) MarshalText() ([]byte, error) { return []byte(n.String()), nil }

// LogValue returns the result of String, so that logs never contain the secret.
func (n redactor) LogValue() slog.Value { return slog.StringValue(n.String()) }
