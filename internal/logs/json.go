package logs

import (
	"bytes"
	"encoding/json"
	"io"
	"strconv"
	"strings"
	"time"
)

// The formats of a log.
const (
	Text = "text" // key=value
	JSON = "json" // one object a line; all values are strings
)

// NewFormatWriter returns a writer for what an agent writes to its log, which is text, that passes it on in
// a format.
func NewFormatWriter(format string, to io.Writer) io.Writer {
	if format == JSON {
		return jsonWriter{to}
	}
	return to
}

// jsonWriter turns each line into an object. Lines without keys, such as the banner and the error
// that ends an agent, become messages.
type jsonWriter struct{ to io.Writer }

// Write takes whole lines.
func (o jsonWriter) Write(b []byte) (int, error) {
	var out []byte
	for line := range bytes.Lines(b) {
		if text := strings.TrimSpace(string(line)); text != "" {
			out = append(appendObject(out, attributePairs(text)), '\n')
		}
	}
	if _, err := o.to.Write(out); err != nil {
		return 0, err
	}
	return len(b), nil
}

func appendObject(out []byte, pairs []string) []byte {
	for i, text := range pairs {
		before := byte(',')
		switch {
		case i == 0:
			before = '{'
		case i%2 == 1:
			before = ':'
		}
		quoted, _ := json.Marshal(text) // there is no text that has no JSON
		out = append(append(out, before), quoted...)
	}
	return append(out, '}')
}

// attributePairs returns the keys and values of a line, in turns.
func attributePairs(line string) (all []string) {
	if strings.HasPrefix(line, "time=") {
		for rest := line; rest != ""; {
			var key, value string
			key, rest = cutToken(rest, '=')
			value, rest = cutToken(rest, ' ')
			all = append(all, key, value)
		}
		return all
	}
	level, line := "INFO", strings.TrimPrefix(line, "==> ")
	if message, ok := strings.CutPrefix(line, "secgossip: error: "); ok {
		level, line = "ERROR", message
	}
	return []string{"time", time.Now().Format(time.RFC3339Nano), "level", level, "msg", line}
}

// cutToken takes a word off a line of log/slog, and what ends it. It is quoted if it needs to be.
func cutToken(line string, end byte) (text, rest string) {
	if quoted, err := strconv.QuotedPrefix(line); err == nil {
		text, _ = strconv.Unquote(quoted) // it is one
		return text, strings.TrimPrefix(line[len(quoted):], string(end))
	}
	text, rest, _ = strings.Cut(line, string(end))
	return text, rest
}
