package logs

import (
	"context"
	"encoding"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/parse/sanitize"
)

// handler is a slog.Handler that passes each record to a function, with the attributes of its logger.
type handler struct {
	level  slog.Leveler
	handle func(slog.Record)
}

func (h handler) Enabled(_ context.Context, level slog.Level) bool { return level >= h.level.Level() }

func (h handler) Handle(_ context.Context, r slog.Record) error {
	h.handle(r)
	return nil
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.level, func(r slog.Record) {
		h.handle(replaceAttrs(r, slices.Concat(attrs, slices.Collect(r.Attrs))...))
	}}
}

func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.level, func(r slog.Record) {
		h.handle(replaceAttrs(r, slog.GroupAttrs(name, slices.Collect(r.Attrs)...)))
	}}
}

// replaceAttrs returns a copy of r with other attributes.
func replaceAttrs(r slog.Record, attrs ...slog.Attr) slog.Record {
	r = slog.NewRecord(r.Time, r.Level, r.Message, 0)
	r.AddAttrs(attrs...)
	return r
}

// convertToStrings returns a copy of r in which each value is a string, so that all formats show the same values.
func convertToStrings(r slog.Record, rewrite func(string) string) slog.Record {
	converted := slog.NewRecord(r.Time, r.Level, rewrite(r.Message), 0)
	for attr := range r.Attrs {
		converted.AddAttrs(slog.String(attr.Key, rewrite(formatValue(attr.Value.Resolve().Any()))))
	}
	return converted
}

// formatValue returns the text that slog.TextHandler shows for a value, without quotes.
func formatValue(value any) string {
	if pointer := reflect.ValueOf(value); pointer.Kind() == reflect.Pointer && pointer.IsNil() {
		return "<nil>"
	}
	switch value := value.(type) {
	case time.Time:
		return value.Format("2006-01-02T15:04:05.000Z07:00")
	case []byte:
		return string(value)
	case encoding.TextMarshaler:
		if text, err := value.MarshalText(); err == nil {
			return string(text)
		}
	}
	return fmt.Sprintf("%+v", value)
}

// formatText returns a record as key=value pairs, without a newline.
func formatText(r slog.Record) string {
	var line strings.Builder
	_ = slog.NewTextHandler(&line, nil).Handle(context.Background(), r) // a Builder returns no error
	return strings.TrimSuffix(line.String(), "\n")
}

// formatJSON returns a record as a line of JSON that cannot control a terminal.
func formatJSON(r slog.Record) []byte {
	var line strings.Builder
	_ = slog.NewJSONHandler(&line, nil).Handle(context.Background(), r) // a Builder returns no error
	return sanitize.EscapeJSON([]byte(line.String()))
}
