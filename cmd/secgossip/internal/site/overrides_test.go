package site

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestNoFileOverridesAnotherSilently(t *testing.T) {
	const web = "{actions: {restart: echo nginx}, handlers: [{name: web, actions: [restart]}]}"
	const db = "{actions: {restart: echo postgres}, handlers: [{name: db, actions: restart}]}"
	const together, apart = "a x web db\nb y db web", "a x web\nb y db"
	for _, c := range []struct{ name, hosts, web, db, wantError, wantNote string }{
		{"two commands", together, web, db, `different commands for "restart"`, ""},
		{"two hosts", apart, web, db, "", ""},
		{"one command", together, web, strings.Replace(db, "postgres", "nginx", 1), "", ""},
		{"intended override", together, web, "actions: {restart: echo other}", "", `z.yaml" overrides "restart"`},
		{"one tag", together, "tag: {role: web}", "tag: {role: db}", "", `z.yaml" overrides "role"`},
		{"two tags", together, "tag: {role: web}", "tag: {zone: eu}", "", ""},
		{"setting", together, "handler-timeout: 1h", "handler_timeout: 9s", "", "overrides handler-timeout"},
		{"list", together, "retry-join: [a]", "retry-join: [b]", "", ""},
		{"no filter", apart, "handlers: [{name: a, run: b}]", "{}", "", "runs for every event"},
		{"all events", apart, "handlers: [{name: a, run: b, on: '*'}]", "{}", "", ""},
	} {
		root := t.TempDir()
		writeFiles(t, root, "hosts", c.hosts, "web/config.d/a.yaml", c.web, "db/config.d/z.yaml", c.db)
		file, err := ReadHosts(filepath.Join(root, "hosts"), refuseOptions)
		must(t, err)
		_, notes, err := file.ReadFolders()
		if (err == nil) != (c.wantError == "") || err != nil && !strings.Contains(err.Error(), c.wantError) {
			t.Errorf("%s: got the error %v, want %q", c.name, err, c.wantError)
		}
		if len(notes) != min(len(c.wantNote), 1) || !strings.Contains(strings.Join(notes, ""), c.wantNote) {
			t.Errorf("%s: got the notes %q, want %q", c.name, notes, c.wantNote)
		}
	}
}
