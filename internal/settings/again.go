package settings

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/home"
)

// Files are the settings files of an agent. They are read at the start and at every reload.
type Files struct {
	paths []string  // files and folders, in the order in which they are merged
	home  home.Home // that they are the default of: none need exist. Empty if they were named

	hadSettings map[string]bool // the files that had settings when they were last read, by their names for file.known
}

// Limits of the files together. People have a few small ones; without an end, a script that
// writes a new file at each boot would fill the memory of an agent.
const (
	maxFiles   = 1000
	maxContent = 4 << 20 // in bytes
)

// NewFiles returns the files at paths, of which some may be folders: as in Serf, each file
// in one counts, by its name. Without paths it is config.yaml and config.d of the home, which
// need not exist.
func NewFiles(at home.Home, paths []string) *Files {
	if len(paths) == 0 {
		return &Files{paths: []string{at.Config(), at.ConfigDir()}, home: at}
	}
	return &Files{paths: paths}
}

// Read reads the files for the start of an agent.
func (f *Files) Read() (Settings, error) {
	all, err := f.contents()
	if err != nil {
		return Settings{}, err
	}
	return f.merge(all)
}

// Somebody may be writing a file while it is read again. Its content counts once it has not
// changed for settleTime.
const (
	stableTime      = 100 * time.Millisecond
	maxStableChecks = 20
)

// Reread reads the files for a reload. Half a file may be valid YAML, but lack the handlers
// of the other half. A file that keeps changing or has become empty is therefore an error,
// and the old settings stay in use. So is one that is gone, unless it was in a folder.
func (f *Files) Reread() (Settings, error) {
	if err := f.CheckNames(); err != nil {
		return Settings{}, err
	}
	before, err := f.contents()
	for range maxStableChecks {
		time.Sleep(stableTime)
		var now []file
		now, err = f.contents()
		if err == nil && slices.EqualFunc(before, now, file.equal) {
			return f.mergeUnchanged(now)
		}
		before = now
	}
	if err == nil {
		err = fmt.Errorf("%s: it is being written; try again when that has ended", strings.Join(f.paths, ", "))
	}
	return Settings{}, err
}

func (f *Files) mergeUnchanged(all []file) (Settings, error) {
	for _, one := range all {
		if f.hadSettings[one.key] && onlyCommentsPattern().Match(one.content) {
			return Settings{}, fmt.Errorf("%s: it is empty or gone, and was not before; to take all handlers out, write `handlers: []`", one.path)
		}
	}
	return f.merge(all)
}

// file is a settings file as it was read.
type file struct {
	path    string
	key     string // path, or for the settings file of a home its usual path
	content []byte
}

func (f file) equal(other file) bool {
	return f.path == other.path && bytes.Equal(f.content, other.content)
}

// contents reads all files.
func (f *Files) contents() (all []file, err error) {
	size := 0
	for _, path := range f.paths {
		names := []string{path}
		if path == f.home.Config() {
			names[0] = ConfigOf(f.home)
		} else if info, err := os.Stat(path); err == nil && info.IsDir() {
			if names, err = filesIn(path); err != nil {
				return nil, err
			}
		}
		for _, name := range names {
			content, err := ReadTrusted(name)
			if err != nil && (f.home == "" || !errors.Is(err, fs.ErrNotExist)) {
				return nil, err
			}
			known := name
			if len(names) == 1 && path == f.home.Config() {
				known = path
			}
			all = append(all, file{name, known, content})
			if size += len(content); size > maxContent {
				return nil, fmt.Errorf("%s: the settings files together are larger than %d bytes", name, maxContent)
			}
		}
	}
	return all, nil
}

// filesIn returns the settings files in a folder, by name.
func filesIn(folder string) (files []string, err error) {
	entries, err := os.ReadDir(folder)
	for _, entry := range entries {
		if !entry.IsDir() && isSettingsFile(entry.Name()) {
			files = append(files, filepath.Join(folder, entry.Name()))
		}
	}
	if len(files) > maxFiles {
		return nil, fmt.Errorf("%s: %d settings files; at most %d are read", folder, len(files), maxFiles)
	}
	return files, err
}

// merge reads the settings of all files. Mistakes in several are reported together.
func (f *Files) merge(all []file) (Settings, error) {
	var merged Settings
	said := make(map[string]bool)
	var mistakes []string
	for _, one := range all {
		settings, err := parseSettings(one.content)
		if err != nil {
			err = fmt.Errorf("%s: %w", one.path, err)
			partly, ok := errors.AsType[*Mistakes](err)
			if !ok {
				return Settings{}, err
			}
			settings = partly.Rest
			if len(mistakes) < maxMistakes {
				mistakes = append(mistakes, err.Error())
			}
		}
		merged = merged.Merge(settings.withFileName(one.path))
		said[one.key] = !onlyCommentsPattern().Match(one.content)
	}
	if len(mistakes) > 0 {
		return Settings{}, &Mistakes{merged, strings.Join(mistakes, "\n")}
	}
	f.hadSettings = said
	return merged, nil
}

// readHomeSettings returns the settings in the files of a home.
func readHomeSettings(at home.Home) (Settings, error) { return NewFiles(at, nil).Read() }
