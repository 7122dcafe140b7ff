package keyring

import (
	"fmt"
	"io"
	"log/slog"
)

// redactor prints a harmless text, such as a fingerprint, instead of a secret. It covers all fmt verbs, JSON
// and text encoders, and slog. It is embedded by value, so that a copy of a handle is redacted, too.
type redactor struct{ text string }

// String returns the fingerprint.
func (n redactor) String() string {
	if n.text == "" {
		return "none"
	}
	return n.text
}

// Format writes the fingerprint for every verb and flag.
func (n redactor) Format(state fmt.State, _ rune) {
	io.WriteString(state, n.String()) // fmt reports write errors itself
}

// MarshalText returns the fingerprint; encoding/json uses it too.
func (n redactor) MarshalText() ([]byte, error) { return []byte(n.String()), nil }

// LogValue returns the fingerprint.
func (n redactor) LogValue() slog.Value { return slog.StringValue(n.String()) }
