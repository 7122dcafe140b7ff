package config

import (
	"strings"
	"testing"
)

func TestSyntaxErrorNamesItsLine(t *testing.T) {
	for content, want := range map[string]string{
		"{\n\"bind\": \"a\"\n\"role\": \"b\"\n}": "line 3: ",
		"{\r\n\r\n\"bind\": \"a\",\r\n}":         "line 4: ",
		"{\n\"bind\": \"a\n\"}":                  "line 2: ",
		"{\n\"bind\": \"a\"\n\n":                 "line 2: ",
		"[]":                                     "line 1: ",
	} {
		if _, err := parseFirstValue([]byte(content)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", content, err, want)
		}
	}
}
