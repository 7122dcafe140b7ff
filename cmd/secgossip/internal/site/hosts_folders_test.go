package site

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

func TestMistakeNamesTheFileInAFolderOfThatHost(t *testing.T) {
	contents := Contents{
		"all": {{Name: "handlers/greet"}},
		"web": {{Name: "config.d/a.yaml"}},
		"db":  {{Name: "config.d/a.yaml"}, {Name: "config.d/b.yaml"}},
	}
	host := Host{Node: "w", Folders: []string{"all", "web"}}
	for mistakes, want := range map[string]string{
		"/h/config.d/a.yaml: line 1: x\nline 2: y": "web/config.d/a.yaml: line 1: x (checked on w)\nw | line 2: y",
		"/h/config.d/b.yaml: line 1: x":            "on w: /h/config.d/b.yaml: line 1: x",
		"x\nhandler \"handlers/greet\": y":         "on w: x\nall/handlers/greet: y (checked on w)",
	} {
		if got := filepath.ToSlash(contents.DescribeMistakes(host, mistakes)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestLaptopRefusesTwoJobsForAQueryOnOneHost(t *testing.T) {
	const check = "actions: {%s: {on: query:up, user: root, run: id}}"
	contents := Contents{
		"all": {{"config.d/all.yaml", fmt.Appendf(nil, check, "disk")}},
		"web": {{"config.d/web.yaml", fmt.Appendf(nil, check, "web")}},
		"db":  {{"handlers/query-up", []byte(script)}},
		"ci":  {{"handlers/up", []byte(script)}},
	}
	for folders, expected := range map[string]string{
		"all web": `"actions/disk" and "actions/web" both answer the query "up"`,
		"all db":  `"handlers/query-up" and "actions/disk" both answer the query "up"`,
		"all ci":  "<nil>",
		"web":     "<nil>",
	} {
		err := contents.checkHost(Host{Node: "a", Folders: strings.Fields(folders)})
		if !strings.Contains(fmt.Sprint(err), expected) {
			t.Errorf("%s: got %v, expected %q", folders, err, expected)
		}
	}
}
