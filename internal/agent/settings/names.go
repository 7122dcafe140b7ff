package settings

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/parse/scalar"
)

// settingsExtensions lists the extensions of settings files. They are matched case-insensitively.
var settingsExtensions = []string{".yaml", ".yml", ".json"}

// IsSettingsFile reports whether a file with this name in a settings folder is read. Hidden files are not
// read, because macOS creates ._x.yaml next to x.yaml.
func IsSettingsFile(name string) bool {
	return !IsIgnoredName(name) && slices.Contains(settingsExtensions, strings.ToLower(filepath.Ext(name)))
}

// IsIgnoredName reports whether name looks like a hidden, backup, disabled or example file, such as editors
// and package managers create.
func IsIgnoredName(name string) bool {
	name = strings.ToLower(name)
	ending := filepath.Ext(name)
	return strings.HasPrefix(name, ".") || strings.HasPrefix(name, "#") || strings.HasSuffix(name, "~") ||
		slices.Contains(
			strings.Fields(
				".bak .backup .old .orig .save .off .disabled .example .sample .template .dist .new .tmp .swp .md"),
			ending) ||
		strings.Contains(ending, "-") || strings.HasPrefix(ending, ".rpm") || strings.HasPrefix(ending, ".pac") ||
		// For example x.yaml.1.
		ending != ".txt" && slices.Contains(settingsExtensions, filepath.Ext(strings.TrimSuffix(name, ending)))
}

// MainConfigPath returns the path of a home's main settings file. That is config.yaml or, if it is missing, a
// variant such as config.yml or config.json.
func MainConfigPath(home homedir.Home) string {
	if _, err := os.Lstat(home.Config()); err == nil {
		return home.Config()
	}
	entries, _ := os.ReadDir(string(home)) // an unreadable home falls back to config.yaml
	chosen := home.Config()
	for _, entry := range slices.Backward(entries) {
		name := entry.Name()
		// A copy such as config.bak.yaml must not take the place of config.yml.
		if IsSettingsFile(name) && isConfig(name) && !entry.IsDir() &&
			(chosen == home.Config() || !isCopyName(name) || isCopyName(filepath.Base(chosen))) {
			chosen = filepath.Join(string(home), name)
		}
	}
	return chosen
}

// isCopyName reports whether name has further parts before or after its extension, as in config.old.yaml or
// web.yaml.bak.20261223. A final .txt does not count, because some editors append it automatically.
func isCopyName(name string) bool {
	return strings.Count(strings.TrimSuffix(strings.ToLower(name), ".txt"), ".") > 1 &&
		slices.ContainsFunc(settingsExtensions, func(extension string) bool {
			return strings.Contains(strings.ToLower(name)+".", extension+".")
		})
}

// isConfig reports whether name, without its extensions, is "config". It ignores case.
func isConfig(name string) bool {
	name, _, _ = strings.Cut(scalar.NormalizeName(name), ".")
	return name == "config"
}

// CheckMisnamedFiles returns an error for each file that contains settings but is not read because of its name. It
// skips copies; see ListIgnoredCopies.
func (f *Files) CheckMisnamedFiles() error {
	var problems []error
	for _, file := range f.listMisnamedFiles() {
		problems = append(problems, file.asError())
	}
	return errors.Join(problems...)
}

func (f *Files) listMisnamedFiles() (files []UnusedFile) {
	for _, path := range f.listUnread() {
		if name := filepath.Base(path); !isCopyName(name) {
			files = append(files, UnusedFile{
				Path: path, Reason: path + " contains settings, but is ignored because of its name",
				Fix: "rename it to " + f.suggestName(filepath.Dir(path), name), Filters: FiltersForAllNames(),
			})
		}
	}
	return files
}

// ListIgnoredCopies returns the files with settings that are not read, and whose names look like copies. They cause
// only a warning, because they usually hold old settings.
func (f *Files) ListIgnoredCopies() []string {
	return slices.DeleteFunc(f.listUnread(), func(path string) bool { return !isCopyName(filepath.Base(path)) })
}

// listUnread returns the files that contain settings but are not read because of their names.
func (f *Files) listUnread() (paths []string) {
	look := func(folder string, ignored func(name string) bool) {
		entries, _ := os.ReadDir(folder) // Read reports unreadable folders
		for _, entry := range entries[:min(len(entries), maxFiles)] {
			name, path := entry.Name(), filepath.Join(folder, entry.Name())
			if !entry.Type().IsRegular() || IsIgnoredName(name) || !ignored(name) {
				continue
			}
			// An editor may append .txt. Such a file counts even if all its keys are misspelled.
			if stem, isText := strings.CutSuffix(strings.ToLower(name), ".txt"); isText && IsSettingsFile(stem) ||
				containsSettings(path) {
				paths = append(paths, path)
			}
		}
	}
	if f.home != "" {
		mainConfig := filepath.Base(MainConfigPath(f.home))
		look(string(f.home), func(name string) bool { return isConfig(name) && name != mainConfig })
	}
	for _, path := range f.paths {
		if path != f.home.Config() {
			look(path, func(name string) bool { return !IsSettingsFile(name) })
		}
	}
	return paths
}

// suggestName returns a name under which an ignored file in folder would be read.
func (f *Files) suggestName(folder, name string) string {
	name = strings.TrimSuffix(name, filepath.Ext(name))
	if !IsSettingsFile(name) {
		name += ".yaml"
	}
	if f.home != "" && folder == filepath.Clean(string(f.home)) {
		return filepath.Join(filepath.Base(f.home.ConfigDir()), name)
	}
	return name
}

// containsSettings reports whether any line of the file begins with a known settings key.
func containsSettings(path string) bool {
	content, err := ReadUnchecked(path)
	if err != nil {
		return false // unreadable, too large or not text
	}
	names := namesOf(new(Settings).keys())
	for line := range strings.Lines(string(content)) {
		if part := settingLinePattern().FindStringSubmatch(line); part != nil &&
			slices.Contains(names, scalar.NormalizeName(part[1])) {
			return true
		}
	}
	return false
}
