package config

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Config holds the settings of a Serf agent, keyed by name. The zero value is an empty configuration.
type Config struct{ values map[string]any }

// Read reads files and folders with the function open, and merges them in the given order. In a folder, it
// reads the *.json files in name order and ignores subfolders. It reports all mistakes at once.
func Read(paths []string, open func(path string) ([]byte, error)) (Config, error) {
	var all Config
	var problems []error
	for _, path := range paths {
		files, err := filesAt(path)
		problems = append(problems, err)
		for _, file := range files {
			content, err := open(file)
			if err != nil {
				problems = append(problems, err)
				continue
			}
			parsed, err := parseFirstValue(content)
			if err != nil {
				problems = append(problems, fmt.Errorf("%s: %w", file, err))
			}
			all = all.Merge(parsed)
		}
	}
	return all, errors.Join(problems...)
}

// filesAt returns path if it is a file, or the *.json files in path if it is a folder.
func filesAt(path string) ([]string, error) {
	info, err := os.Stat(path)
	if err != nil || !info.IsDir() {
		return []string{path}, nil // opening the file will report the error
	}
	entries, err := os.ReadDir(path) // sorted by name
	var files []string
	for _, entry := range entries {
		if !entry.IsDir() && strings.HasSuffix(entry.Name(), ".json") {
			files = append(files, filepath.Join(path, entry.Name()))
		}
	}
	return files, err
}

// parseFirstValue parses the first JSON value of a file and, like Serf, ignores the rest.
func parseFirstValue(content []byte) (Config, error) {
	var fields map[string]json.RawMessage
	if err := json.NewDecoder(bytes.NewReader(content)).Decode(&fields); err != nil {
		return Config{}, addLineNumber(err, content)
	}
	c := Config{values: make(map[string]any)}
	var problems []error
	set := func(key string, raw json.RawMessage) {
		o, ok := optionOf(key)
		if !ok {
			problems = append(problems, fmt.Errorf("%q is not a Serf setting", key))
			return
		}
		value, err := o.kind.decodeJSON(raw)
		if err != nil {
			problems = append(problems, fmt.Errorf("%s: %w", key, err))
			return
		}
		c.mergeValue(o, value)
	}
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		if !strings.EqualFold(key, "mdns") {
			set(key, fields[key])
			continue
		}
		var inner map[string]json.RawMessage
		if err := json.Unmarshal(fields[key], &inner); err != nil {
			problems = append(problems, fmt.Errorf("%s: expected settings in braces", key))
		}
		for _, name := range slices.Sorted(maps.Keys(inner)) {
			set("mdns."+name, inner[name])
		}
	}
	return c, errors.Join(problems...)
}

// decodeJSON decodes a JSON value of kind k.
func (k kind) decodeJSON(raw json.RawMessage) (any, error) {
	switch k {
	case number:
		return decodeValue[int](raw, "a whole number")
	case yesNo:
		return decodeValue[bool](raw, "true or false")
	case list:
		return decodeValue[[]string](raw, "a list of strings")
	case table:
		return decodeValue[map[string]string](raw, "NAME: VALUE pairs")
	}
	s, err := decodeValue[string](raw, "a text")
	return s, cmp.Or(err, k.checkDuration(s))
}

// decodeValue decodes a JSON value of type T. want describes the type in the error.
func decodeValue[T any](raw json.RawMessage, want string) (value T, err error) {
	if json.Unmarshal(raw, &value) != nil {
		return value, fmt.Errorf("expected %s, found %.64s", want, raw)
	}
	return value, nil
}

// checkDuration returns an error if k is duration and s is not a valid duration.
func (k kind) checkDuration(s string) error {
	if k != duration || s == "" {
		return nil
	}
	if _, err := time.ParseDuration(s); err != nil {
		return fmt.Errorf("%q: expected a duration with a unit, such as 30s", s)
	}
	return nil
}

// mergeValue merges a value into c. As in Serf, a zero value does not override an earlier value.
func (c *Config) mergeValue(o option, value any) {
	if c.values == nil {
		c.values = make(map[string]any)
	}
	switch value := value.(type) {
	case []string:
		c.values[o.key] = slices.Concat(c.settingList(o.key), value)
	case map[string]string:
		all := make(map[string]string)
		maps.Copy(all, c.settingTable(o.key))
		maps.Copy(all, value)
		c.values[o.key] = all
	default:
		if !slices.Contains([]any{"", 0, false}, value) {
			c.values[o.key] = value
		}
	}
}

// Merge returns c with the settings of over applied. Single values are replaced, lists are appended, and tags
// are replaced by name.
func (c Config) Merge(over Config) Config {
	merged := Config{values: maps.Clone(c.values)}
	for key, value := range over.values {
		o, _ := optionOf(key)
		merged.mergeValue(o, value)
	}
	return merged
}

func (c Config) settingText(key string) string { s, _ := c.values[key].(string); return s }

func (c Config) settingList(key string) []string { l, _ := c.values[key].([]string); return l }

func (c Config) settingTable(key string) map[string]string {
	t, _ := c.values[key].(map[string]string)
	return t
}

// addLineNumber adds the line number to an error that package json has returned for content.
func addLineNumber(err error, content []byte) error {
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("line %d: %w", findLine(content, int(syntax.Offset)), err)
	}
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fmt.Errorf("line %d: %w", findLine(content, int(mismatch.Offset)), err)
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		end := len(bytes.TrimRight(content, " \t\r\n"))
		return fmt.Errorf("%w in line %d: a closing brace or quote is missing", err, findLine(content, end))
	}
	return err
}

// findLine returns the line number of the last byte before offset.
func findLine(content []byte, offset int) int {
	return 1 + bytes.Count(content[:min(max(offset-1, 0), len(content))], []byte("\n"))
}
