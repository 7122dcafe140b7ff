package settings

import (
	"errors"
	"fmt"
	"strings"

	"github.com/secgossip/secgossip/internal/parse/scalar"
)

// An empty value usually comes from a template with an unset variable. This file finds the empty values that would
// switch a guard off. Earlier releases accepted them, so they never prevent a start.

// CheckEmptyValues returns an error for each empty filter, and for each empty guard of a job. A start only warns of
// them. A handler with an empty filter then runs for all events or names, and a job with an empty guard cannot run.
func (v Values) CheckEmptyValues() error { return errors.Join(v.checkFilters(), v.checkGuards()) }

// checkFilters reports each handler with an empty `on` or an empty event name.
func (v Values) checkFilters() error {
	var problems []error
	for i, entry := range v.itemsOf("handlers") {
		place, filters := entry.items.locationOf("on"), entry.items.itemsOf("on")
		label := fmt.Sprintf("handlers: entry %d: on: ", i+1)
		if place.file != "" && len(filters) == 0 {
			const text = `the list is empty; specify the events, or write "*" for all`
			problems = append(problems, place.newError(label+text))
		}
		for _, filter := range filters.split(scalar.SplitWords) {
			if kind, isCut := strings.CutSuffix(filter.text, ":"); isCut && !strings.Contains(kind, ":") {
				text := fmt.Sprintf("%q has no name after the colon; write %s to match all names", filter.text, kind)
				problems = append(problems, place.newError(label+text))
			}
		}
	}
	return errors.Join(problems...)
}

// checkGuards reports each job with an empty guard.
func (v Values) checkGuards() error {
	var problems []error
	for _, table := range []string{"actions", "handlers"} {
		for _, entry := range v.itemsOf(table) {
			if key, mistake := entry.items.findEmptyGuard(); key != "" {
				problems = append(problems, entry.items.locationOf(key).newError(entry.labelIn(table)+": "+mistake))
			}
		}
	}
	return errors.Join(problems...)
}

// findEmptyGuard returns the key of a job whose empty value would switch a guard off, and the mistake with its fix.
// Both are empty if the job has no such key. An empty `signers` or `argument` is an error of Parse.
func (v Values) findEmptyGuard() (key, mistake string) {
	switch {
	case v.hasKey("max-hosts") && v.Text("max-hosts") == "":
		return "max-hosts", "max-hosts: the value is missing; specify a number of hosts, or remove the key"
	case v.hasKey("readable") && len(v.itemsOf("readable")) == 0:
		return "readable", "readable: the list is empty, which would allow all files; specify a path, or remove the key"
	}
	return "", ""
}
