package settings

import (
	"slices"
	"strconv"
	"strings"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/parse/scalar"
)

// AddFileAndLine adds file and line to the problems that other packages have found with the settings, such as a
// missing program or user. Each line of err is one problem. The result wraps err, and is nil if err is nil.
func (s Settings) AddFileAndLine(err error) error {
	if err == nil {
		return nil
	}
	places := s.locationsByQuotedValue()
	lines := strings.Split(err.Error(), "\n")
	for i, line := range lines {
		key, _, _ := strings.Cut(line, ": ")
		prefix := s.values.locationOf(key)
		if _, rest, isQuoted := strings.Cut(line, `"`); prefix == "" && isQuoted {
			quoted, _ := strconv.QuotedPrefix(`"` + rest) // empty if the quote does not end
			prefix = places[quoted]
		}
		lines[i] = prefix + line
	}
	return &locatedError{err, strings.Join(lines, "\n")}
}

// locationsByQuotedValue returns the error prefix for each quoted handler, user and path. A value that occurs at
// several locations has no prefix.
func (s Settings) locationsByQuotedValue() map[string]string {
	places := make(map[string]string)
	add := func(value, prefix string) {
		quoted := strconv.Quote(value)
		if known, ok := places[quoted]; ok && known != prefix {
			prefix = ""
		}
		places[quoted] = prefix
	}
	addItems := func(v Values, keys ...string) {
		for _, key := range keys {
			for _, item := range v.itemsOf(key).split(scalar.SplitPaths) {
				add(item.text, item.place)
			}
		}
	}
	addItems(s.values, "handler-user", "handler-writable")
	for _, item := range s.values.itemsOf("event-handler") {
		if spec, err := handler.ParseSpec(item.text); err == nil {
			add(spec.String(), item.place)
		}
	}
	for _, entry := range s.values.itemsOf("handlers") {
		spec := s.parseHandler(entry.items, ignoreProblem) // Parse reports the problems
		add(spec.String(), entry.items.locationOf("run"))
		add(spec.Name, entry.items.locationOf("run"))
		addItems(entry.items, "user", "client", "writable", "readable")
	}
	delete(places, `""`)
	return places
}

// FindFileOfError returns the settings file that caused an error message. It looks for a file name, a program or a path in the
// message. It returns "" if it finds no file, for example because a flag set the value.
func (s Settings) FindFileOfError(problem string) string {
	if file, _, ok := strings.Cut(problem, ": line "); ok && !strings.ContainsRune(file, '\n') {
		return file
	}
	for _, item := range slices.Concat(s.values.programItems(), s.values.itemsOf("handler-writable"), s.values.itemsOf("advertise")) {
		if text := strings.TrimSpace(item.text); text != "" && strings.Contains(problem, text) {
			file, _, _ := strings.Cut(item.place, ": line ")
			return file
		}
	}
	return ""
}

// programItems returns the items that can name a program, except for actions.
func (v Values) programItems() (items Values) {
	for _, entry := range v.itemsOf("handlers") {
		items = append(items, entry.items.itemsOf("run")...)
	}
	return slices.Concat(items, v.itemsOf("event-handler"), v.itemsOf("join"), v.itemsOf("retry-join"))
}

// locatedError is an error whose text includes file names and line numbers.
type locatedError struct {
	err  error
	text string
}

func (e *locatedError) Error() string { return e.text }
func (e *locatedError) Unwrap() error { return e.err }
