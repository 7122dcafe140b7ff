package settings

import (
	"cmp"
	"fmt"

	"github.com/secgossip/secgossip/internal/parse/scalar"
)

// key is one row in a table of settings.
type key struct {
	name string // in files, and as a flag
	field
	applies applyTime
	help    string // help text of the flag; empty if the key has no flag of its own
}

// applyTime is the earliest time at which a running agent applies a changed setting.
type applyTime int

const (
	atReload applyTime = iota
	atRestart
)

// field connects a key to the variable that stores its value.
type field struct {
	kind        Kind
	pointer     any
	defaultText string
	parse       func(items Values, note noteFunc)
}

// noteFunc records a problem with its file and line. It ignores a nil error.
type noteFunc func(place location, err error)

// ignoreProblem is the noteFunc for callers that need only the valid settings.
func ignoreProblem(location, error) {}

// Kind is the form that a setting has in a file or on the command line.
type Kind int

// The kinds of settings.
const (
	Single Kind = iota
	Boolean
	List
	Table
	handlerList
)

// maxItems limits the entries of a list or table. It equals the maximum number of handlers, and also bounds the
// addresses that a join tries.
const maxItems = 1024

// singleField returns a field that parses the last item. An empty text selects defaultText. If that is empty too, the
// variable keeps its value.
func singleField[T any](pointer *T, parse func(string) (T, error), defaultText string) field {
	return field{Single, pointer, defaultText, func(items Values, note noteFunc) {
		if text := cmp.Or(scalar.Trim(items.lastValue().text), defaultText); text != "" {
			var err error
			*pointer, err = parse(text)
			note(items.lastValue().place, err)
		}
	}}
}

// booleanField returns a field for yes or no.
func booleanField(pointer *bool) field {
	f := singleField(pointer, scalar.ParseBool, "")
	f.kind = Boolean
	return f
}

// listField returns a field that appends each valid entry. If split is not nil, it divides each item into entries.
func listField[T any](pointer *[]T, split func(string) []string, parse func(string) (T, error)) field {
	return field{List, pointer, "", func(items Values, note noteFunc) {
		items = items.split(split)
		if isTooLong(len(items), items, note) {
			return
		}
		for _, item := range items {
			entry, err := parse(item.text)
			note(item.place, err)
			if err == nil {
				*pointer = append(*pointer, entry)
			}
		}
	}}
}

// tableField returns a field for a map of strings. A later item replaces an earlier item with the same name.
func tableField(pointer *map[string]string) field {
	return field{Table, pointer, "", func(items Values, note noteFunc) {
		*pointer = make(map[string]string)
		for _, item := range items {
			(*pointer)[item.key] = item.text
		}
		if isTooLong(len(*pointer), items, note) {
			*pointer = nil
		}
	}}
}

// isTooLong reports whether count exceeds maxItems, and then records a problem.
func isTooLong(count int, items Values, note noteFunc) bool {
	if count > maxItems {
		note(items.lastValue().place, fmt.Errorf("too many entries: found %d, but the limit is %d", count, maxItems))
	}
	return count > maxItems
}

// split divides the text of each item into entries. It keeps empty items, so that their parser rejects them.
func (v Values) split(split func(string) []string) (entries Values) {
	if split == nil {
		return v
	}
	for _, item := range v {
		parts := split(item.text)
		if len(parts) == 0 {
			entries = append(entries, item)
		}
		for _, part := range parts {
			entries = append(entries, Value{text: part, place: item.place})
		}
	}
	return entries
}

// Flag describes a flag of `secgossip agent`.
type Flag struct {
	Name, Help, Default string
	Kind                Kind
}

// Flags returns the flags that set the settings of an agent.
func Flags() (flags []Flag) {
	for _, k := range new(Settings).keys() {
		if k.help != "" {
			flags = append(flags, Flag{k.name, k.help, k.defaultText, k.kind})
		}
	}
	return flags
}

// namesOf returns the names in a table of settings.
func namesOf(keys []key) (names []string) {
	for _, k := range keys {
		names = append(names, k.name)
	}
	return names
}
