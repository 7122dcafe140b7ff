package logs

import (
	"bytes"
	"encoding/json"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/parse/sanitize"
	"github.com/secgossip/secgossip/internal/problem"
)

// Values of the log-format setting.
const (
	Text = "text" // key=value
	JSON = "json" // one object per line; all values are strings
)

// NewFormatWriter returns a writer that converts the agent's text log to the given format and writes it to w.
func NewFormatWriter(format string, w io.Writer) io.Writer {
	if format == JSON {
		return jsonWriter{w}
	}
	return w
}

// jsonWriter converts each line of a text log to a JSON object. A line without attributes, such as a banner
// line or a fatal error, becomes the msg field.
type jsonWriter struct{ output io.Writer }

// Write converts and writes b, which must consist of whole lines.
func (o jsonWriter) Write(b []byte) (int, error) {
	var out []byte
	level := "INFO"
	for line := range bytes.Lines(b) {
		text := strings.TrimSpace(string(line))
		switch {
		case text == "":
			continue
		case strings.HasPrefix(text, "time="):
			out = appendObject(out, attributePairs(text))
		default:
			level, text = cutLabel(text, level)
			out = appendObject(out, []string{"time", time.Now().Format(time.RFC3339Nano), "level", level, "msg", text})
		}
		out = append(out, '\n')
	}
	if _, err := o.output.Write(sanitize.EscapeJSON(out)); err != nil {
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
		quoted, _ := json.Marshal(text) // marshaling a string cannot fail
		out = append(append(out, before), quoted...)
	}
	return append(out, '}')
}

// attributePairs returns the alternating keys and values of a log line.
func attributePairs(line string) (all []string) {
	for line != "" {
		var key, value string
		key, line = cutToken(line, '=')
		value, line = cutToken(line, ' ')
		all = append(all, key, value)
	}
	return all
}

// cutLabel returns the level and the message of a line without attributes. A line without a label continues the
// previous message, and keeps its level.
func cutLabel(line, previousLevel string) (level, message string) {
	if message, ok := strings.CutPrefix(line, problem.ErrorLabel); ok {
		return "ERROR", message
	}
	if message, ok := strings.CutPrefix(line, problem.WarningLabel); ok {
		return "WARN", message
	}
	if message, ok := strings.CutPrefix(line, "==> "); ok {
		return "INFO", message
	}
	return previousLevel, line
}

// cutToken splits a key or value of slog's text format from the start of line, and removes the delimiter end.
// It unquotes a quoted token.
func cutToken(line string, end byte) (text, rest string) {
	if quoted, err := strconv.QuotedPrefix(line); err == nil {
		text, _ = strconv.Unquote(quoted) // QuotedPrefix has validated it
		return text, strings.TrimPrefix(line[len(quoted):], string(end))
	}
	text, rest, _ = strings.Cut(line, string(end))
	return text, rest
}
