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
func (r redactor) String() string {
	if r.text == "" {
		return "none"
	}
	return r.text
}

// Format writes the result of String for every verb and flag.
func (r redactor) Format(state fmt.State, _ rune) {
	io.WriteString(state, r.String()) // fmt reports write errors itself
}

// MarshalText returns the result of String; encoding/json uses it too.
func (r redactor) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// LogValue returns the result of String, so that logs never contain the secret.
func (r redactor) LogValue() slog.Value { return slog.StringValue(r.String()) }
