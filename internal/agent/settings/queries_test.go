package settings

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

const (
	diskCheck = "actions: {disk: {on: query:up, user: u, run: df}}"
	webCheck  = "actions: {web: {on: query:up, user: u, run: curl}}"
)

// parseWithPrograms parses files that "---" separates, and adds the programs of the folder.
func parseWithPrograms(t *testing.T, files string, programs ...string) Settings {
	t.Helper()
	s, err := parseActionCase(files)
	requireNoError(t, err)
	var folder []FolderEntry
	for _, name := range programs {
		folder = append(folder, FolderEntry{Path: "/srv/handlers/" + name, Mode: 0o755, Size: 1})
	}
	s, _ = s.WithFolderHandlers(folder)
	return s
}

func TestTwoJobsForOneQueryAreRefused(t *testing.T) {
	const withChoice = "actions: {%s: {on: query:up, user: u, argument: [%[1]s], run: id $1}}"
	for _, row := range []struct{ files, program, expected string }{
		{diskCheck + "---" + webCheck, "", `"actions/disk" and "actions/web" both answer the query "up"`},
		{diskCheck + "---handlers: [{name: h, on: 'user:a, Query:up', run: id}]", "", `"actions/disk" and "h" both`},
		{diskCheck + "---handlers: [{on: query:up, run: id secret}]", "", `and the handler at line 1 of "a.yaml" both`},
		{diskCheck, "query-up", `a.yaml: line 1: "handlers/query-up" and "actions/disk" both`},
		{fmt.Sprintf(withChoice, "a"), "query-up", "both answer"},

		{fmt.Sprintf(withChoice, "a") + "---" + fmt.Sprintf(withChoice, "b"), "", "<nil>"},
		{fmt.Sprintf(withChoice, "a") + "---" + diskCheck, "", "<nil>"},
		{diskCheck + "---event-handler: [query:up=id, query:up=ls]", "", "<nil>"},
		{diskCheck + "---handlers: [{on: [query, 'query:u*', '*'], run: id}, {on: query, run: ls}]", "", "<nil>"},
		{"handlers: [{on: [query:up, query:up], run: id}]", "", "<nil>"},
		{"handlers: [{name: query-up, user: u}]", "query-up", "<nil>"},
		{"actions: {a: {on: query:up, user: u, run: /srv/handlers/query-up}}", "query-up", "<nil>"},
		{diskCheck + "---actions: {a: {on: user:up, user: u, run: id}}", "up", "<nil>"},
	} {
		got := errors.Join(parseWithPrograms(t, row.files, row.program).ListNewSlips(Settings{})...)
		if !strings.Contains(fmt.Sprint(got), row.expected) {
			t.Errorf("%s with %q: got %v, expected %q", row.files, row.program, got, row.expected)
		}
	}
}

func TestReloadRefusesOnlyANewJobForAQuery(t *testing.T) {
	const unnamed = "handlers: [{on: query:up, run: id}]"
	former := parseWithPrograms(t, diskCheck+"---"+webCheck+"---"+unnamed)
	for files, expected := range map[string]int{
		"\n" + unnamed + "---" + webCheck + "---" + diskCheck:                  0,
		strings.Replace(diskCheck, "df", "du", 1) + "---" + webCheck:           0,
		diskCheck + "---" + strings.Replace(webCheck, "web", "mail", 1):        1,
		diskCheck + "---" + webCheck + "---handlers: [{on: query:up, run: w}]": 1,
	} {
		if got := parseWithPrograms(t, files).ListNewSlips(former); len(got) != expected {
			t.Errorf("%s: got %v, expected %d errors", files, got, expected)
		}
	}
}
