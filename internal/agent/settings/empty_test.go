package settings

import (
	"fmt"
	"strings"
	"testing"
)

// Threat L14.
func TestEmptyGuardStopsOnlyItsJob(t *testing.T) {
	const other = "---actions: {other: {on: user:other, user: u, max-hosts: 1, run: id}}---" +
		"handlers: [{name: other, on: user:other, readable: /srv, run: id}]"
	for text, expected := range map[string]string{
		"actions: {a: {on: user:a, user: u, run: id, max-hosts: }}":                                    "max-hosts: the value is missing",
		"actions: {a: {on: user:a, user: u, run: id, max-hosts: ' '}}":                                 "max-hosts: the value is missing",
		"actions: {a: {on: set:a, user: u, run: id $1, argument: version, max-hosts: ~}}":              "max-hosts: the value is missing",
		"actions: {a: {user: u, run: id, max-hosts: }}\nhandlers: [{on: user:a, run: id, actions: a}]": "max-hosts: the value",
		"handlers: [{on: user:a, run: id, readable: }]":                                                "readable: the list is empty",
		"handlers: [{on: user:a, run: id, readable: []}]":                                              "readable: the list is empty",
		"handlers: [{name: a, readable: [~]}]":                                                         "readable: the list is empty",
	} {
		s := parseWithPrograms(t, text+other, "a")
		for _, err := range []error{s.values.CheckEmptyValues(), CheckJobs("a.yaml", []byte(text))} {
			if !strings.Contains(fmt.Sprint(err), expected) {
				t.Errorf("%s: got %v, expected %q", text, err, expected)
			}
		}
		for _, spec := range s.Handlers {
			isOther := strings.HasSuffix(spec.Name, "other") || spec.LacksEntry
			if strings.Contains(spec.Mistake, expected) == isOther {
				t.Errorf("%s: job %q has the mistake %q, expected %q only for the job with the empty key",
					text, spec.Name, spec.Mistake, expected)
			}
		}
	}
}
