package settings

import (
	"strconv"
	"strings"

	"github.com/secgossip/secgossip/handler"
)

// AddFileAndLine adds file and line to the problems that other packages have found with the settings, such as a
// missing program or user. Each line of err is one problem. The result wraps err, and is nil if err is nil.
func (s Settings) AddFileAndLine(err error) error {
	if err == nil {
		return nil
	}
	places := s.mapQuotedValues()
	lines := strings.Split(err.Error(), "\n")
	for i, line := range lines {
		key, _, _ := strings.Cut(line, ": ")
		prefix := s.Places.errorPrefix(key, "")
		if _, rest, isQuoted := strings.Cut(line, `"`); prefix == "" && isQuoted {
			quoted, _ := strconv.QuotedPrefix(`"` + rest) // empty if the quote does not end
			prefix = places[quoted]
		}
		lines[i] = prefix + line
	}
	return &locatedError{err, strings.Join(lines, "\n")}
}

// mapQuotedValues returns the error prefix for each quoted handler, user and path. A value that occurs at
// several locations has no prefix.
func (s Settings) mapQuotedValues() map[string]string {
	places := make(map[string]string)
	add := func(value, prefix string) {
		quoted := strconv.Quote(value)
		if known, ok := places[quoted]; ok && known != prefix {
			prefix = ""
		}
		places[quoted] = prefix
	}
	addAll := func(at Locations, key string, values ...string) {
		for _, value := range values {
			add(value, at.errorPrefix(key, value))
		}
	}
	addAll(s.Places, "handler-user", s.HandlerUser)
	addAll(s.Places, "handler-writable", s.HandlerWritable...)
	for _, text := range s.EventHandlers {
		if spec, err := handler.ParseSpec(text); err == nil {
			add(spec.String(), s.Places.errorPrefix("event-handler", text))
		}
	}
	for _, own := range s.Handlers {
		spec, _ := own.toSpec("", s.Actions) // Plan reports the problems
		add(spec.String(), own.Places.errorPrefix("run", ""))
		add(own.Name, own.Places.errorPrefix("run", ""))
		addAll(own.Places, "user", own.User)
		addAll(own.Places, "client", own.Client)
		addAll(own.Places, "writable", own.Writable...)
		addAll(own.Places, "readable", own.Readable...)
	}
	delete(places, `""`)
	return places
}

// locatedError is an error whose text includes file names and line numbers.
type locatedError struct {
	err  error
	text string
}

func (e *locatedError) Error() string { return e.text }
func (e *locatedError) Unwrap() error { return e.err }
