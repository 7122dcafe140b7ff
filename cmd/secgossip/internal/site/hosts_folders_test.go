package site

import (
	"path/filepath"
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
