package site

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/agent/settings"
)

// checkOverrides returns a note for each setting, tag and action that another file of one host replaces. It returns an
// error if two files define an action for their own handlers, because one handler would run the other file's command.
func checkOverrides(files []File) (notes []string, _ error) {
	type source struct {
		settings.Definition
		file string
	}
	sources := make(map[string][]source) // by label
	compareNames := func(a, b File) int { return strings.Compare(a.Name, b.Name) }
	for _, f := range slices.SortedFunc(slices.Values(files), compareNames) {
		for _, later := range f.readOutline().Definitions {
			for _, earlier := range sources[later.Label] {
				if earlier.Text == later.Text {
					continue
				}
				if earlier.IsRequested && later.IsRequested {
					return nil, fmt.Errorf("%q and %q define different commands for %s; rename one action",
						earlier.file, f.Name, later.Label)
				}
				notes = append(notes, fmt.Sprintf("%q overrides %s from %q, because its name sorts later",
					f.Name, later.Label, earlier.file))
			}
			sources[later.Label] = append(sources[later.Label], source{later, f.Name})
		}
	}
	return notes, nil
}

// readOutline returns the outline of a settings file, and an empty outline for any other file.
func (f File) readOutline() settings.Outline {
	if path.Dir(f.Name) != folderSettings || !settings.IsSettingsFile(path.Base(f.Name)) {
		return settings.Outline{}
	}
	return settings.ReadOutline(f.Name, f.Content)
}
