package settings

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/problem"
)

// lineFormat is the prefix of each error about a line. StripValueFromError derives its pattern from it.
const lineFormat = "line %v: "

// location is a line of a settings file. The file is empty for a flag.
type location struct {
	file string
	line int
}

// String returns the prefix for errors about the line.
func (l location) String() string {
	if l.file == "" {
		return ""
	}
	return l.file + ": " + fmt.Sprintf(lineFormat, l.line)
}

// newError returns an error about the line.
func (l location) newError(text string) error { return &locatedError{nil, l.String() + text, l.file} }

// AddFileAndLine adds file and line to the problems that other packages have found with the settings, such as a
// missing program or user. Each line of err is one problem. The result wraps err, and is nil if err is nil.
func (s Settings) AddFileAndLine(err error) error {
	if err == nil {
		return nil
	}
	places := s.locationsByQuotedValue()
	var lines []string
	for _, single := range problem.List(err) {
		for line := range strings.SplitSeq(single.Error(), "\n") {
			place := s.values.locationOf(problem.SettingOf(single))
			if _, rest, isQuoted := strings.Cut(line, `"`); place.file == "" && isQuoted {
				quoted, _ := strconv.QuotedPrefix(`"` + rest) // empty if the quote does not end
				place = places[quoted]
			}
			lines = append(lines, place.String()+line)
		}
	}
	return &locatedError{err: err, text: strings.Join(lines, "\n")}
}

// locationsByQuotedValue returns the location of each quoted handler, user and path. A value that occurs at several
// locations has the zero location.
func (s Settings) locationsByQuotedValue() map[string]location {
	places := make(map[string]location)
	add := func(value string, place location) {
		quoted := strconv.Quote(value)
		if known, ok := places[quoted]; ok && known != place {
			place = location{}
		}
		places[quoted] = place
	}
	addItems := func(v Values, keys ...string) {
		for _, key := range keys {
			for _, item := range v.itemsOf(key).split(scalar.SplitPaths) {
				add(item.text, item.place)
			}
		}
	}
	addItems(s.values, "handler-user", "handler-writable")
	addHandler := func(spec handler.Spec, place location) {
		spec.Program = handler.HideCommandLine(spec.Program) // as in the errors of package handler
		add(spec.String(), place)
	}
	for _, item := range s.values.itemsOf("event-handler") {
		if spec, err := handler.ParseSpec(item.text); err == nil {
			addHandler(spec, item.place)
		}
	}
	for _, entry := range s.values.itemsOf("handlers") {
		spec := s.parseHandler(entry.items, ignoreProblem) // Parse reports the problems
		addHandler(spec, entry.items.locationOf("run"))
		add(spec.Name, entry.items.locationOf("run"))
		addItems(entry.items, "user", "client", "writable", "readable")
	}
	for _, entry := range s.values.itemsOf("actions") {
		if entry.isMapping {
			add(entry.key, entry.place)
			add(actionPrefix+entry.key, entry.place)
		}
	}
	delete(places, `""`)
	return places
}

// FindFileOfError returns the settings file that caused err. For an error of another package, it looks for a program,
// a path or an address of the settings in the message. It returns "" if it finds no file, as for a flag.
func (s Settings) FindFileOfError(err error) string {
	if located, ok := errors.AsType[*locatedError](err); ok && located.file != "" {
		return located.file
	}
	for _, item := range slices.Concat(s.values.programItems(), s.values.itemsOf("handler-writable"), s.values.itemsOf("advertise")) {
		if text := strings.TrimSpace(item.text); text != "" && strings.Contains(err.Error(), text) {
			return item.place.file
		}
	}
	for quoted, place := range s.locationsByQuotedValue() { // an error omits the command line of a handler
		if strings.Contains(err.Error(), "handler "+quoted) {
			return place.file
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
	file string // the first file that the text names; empty if unknown
}

func (e *locatedError) Error() string { return e.text }
func (e *locatedError) Unwrap() error { return e.err }
