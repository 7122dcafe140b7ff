package settings

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/scalar"
)

// settingsExtensions are those of the names of settings files, in any case.
var settingsExtensions = []string{".yaml", ".yml", ".json"}

// isSettingsFile reports whether a file in a folder of settings counts, by its name. Hidden files
// do not: macOS writes ._x.yaml beside x.yaml.
func isSettingsFile(name string) bool {
	return !isIgnoredName(name) && slices.Contains(settingsExtensions, strings.ToLower(filepath.Ext(name)))
}

// isIgnoredName reports whether a name is one that editors, package managers and people give to a file that
// is not to count.
func isIgnoredName(name string) bool {
	name = strings.ToLower(name)
	ending := filepath.Ext(name)
	return strings.HasPrefix(name, ".") || strings.HasPrefix(name, "#") || strings.HasSuffix(name, "~") ||
		slices.Contains(strings.Fields(".bak .backup .old .orig .save .off .disabled .example .sample .template .dist .new .tmp .swp .md"), ending) ||
		strings.Contains(ending, "-") || strings.HasPrefix(ending, ".rpm") || strings.HasPrefix(ending, ".pac") ||
		ending != ".txt" && slices.Contains(settingsExtensions, filepath.Ext(strings.TrimSuffix(name, ending))) // x.yaml.1
}

// ConfigOf returns the settings file of a home: config.yaml, or if there is none, a file
// whose name is another spelling of that.
func ConfigOf(at home.Home) string {
	if _, err := os.Lstat(at.Config()); err == nil {
		return at.Config()
	}
	entries, _ := os.ReadDir(string(at)) // a home that cannot be read has no settings to find
	for _, entry := range entries {
		if isSettingsFile(entry.Name()) && isConfig(entry.Name()) && !entry.IsDir() {
			return filepath.Join(string(at), entry.Name())
		}
	}
	return at.Config()
}

// isConfig reports whether a file in a home has the name of the settings file, but for its ending.
func isConfig(name string) bool {
	name, _, _ = strings.Cut(scalar.Fold(name), ".")
	return name == "config"
}

// CheckNames reports files that hold settings and are not read, because of their names.
func (f *Files) CheckNames() error {
	var problems []error
	look := func(folder string, ignored func(name string) bool) {
		entries, _ := os.ReadDir(folder) // Read reports a folder that cannot be read
		for _, entry := range entries[:min(len(entries), maxFiles)] {
			name, path := entry.Name(), filepath.Join(folder, entry.Name())
			if entry.Type().IsRegular() && !isIgnoredName(name) && ignored(name) && containsSettings(path) {
				problems = append(problems, fmt.Errorf("%s holds settings and is not read, because of its name; fix: rename it to %s", path, f.suggestName(folder, name)))
			}
		}
	}
	if f.home != "" {
		chosen := filepath.Base(ConfigOf(f.home))
		look(string(f.home), func(name string) bool { return isConfig(name) && name != chosen })
	}
	for _, path := range f.paths {
		if path != f.home.Config() {
			look(path, func(name string) bool { return !isSettingsFile(name) })
		}
	}
	return errors.Join(problems...)
}

// suggestName is a name by which a file in a folder is read.
func (f *Files) suggestName(folder, name string) string {
	name = strings.TrimSuffix(name, filepath.Ext(name))
	if !isSettingsFile(name) {
		name += ".yaml"
	}
	if folder == string(f.home) {
		return filepath.Join(filepath.Base(f.home.ConfigDir()), name)
	}
	return name
}

// containsSettings reports whether a file has a line that begins with the key of a setting.
func containsSettings(path string) bool {
	content, err := ReadAny(path)
	if err != nil {
		return false // too large, or no text
	}
	for line := range strings.Lines(string(content)) {
		if part := settingLinePattern().FindStringSubmatch(line); part != nil && slices.Contains(topKeys, scalar.Fold(part[1])) {
			return true
		}
	}
	return false
}
