package settings

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
)

// Files reads and merges the settings files of an agent, at startup and at every reload.
type Files struct {
	paths []string     // files and folders in merge order
	home  homedir.Home // set if paths are this home's defaults, which may be missing

	hadSettings map[string]bool // whether each file contained settings at the last read, by file.key
}

// maxFiles limits the files in one folder, and maxTotalSize limits the size of all files. Otherwise a script
// that adds a file at each boot could exhaust the agent's memory.
const (
	maxFiles     = 1000
	maxTotalSize = 4 << 20 // in bytes
)

// NewFiles returns a reader for the given files and folders. As in Serf, the settings files in a folder are merged in
// name order. If paths is empty, it reads config.yaml and config.d of the home, which may be missing.
func NewFiles(at homedir.Home, paths []string) *Files {
	if len(paths) == 0 {
		return &Files{paths: []string{at.Config(), at.ConfigDir()}, home: at}
	}
	return &Files{paths: paths}
}

// Read reads and merges the files at startup. If the error is a [Mistakes], the values hold the rest of the files.
func (f *Files) Read() (Values, error) {
	all, err := f.readAllFiles()
	if err != nil {
		return nil, err
	}
	return f.merge(all)
}

// A file may be in the middle of a write during a reload. Reread accepts the content only after it has been
// unchanged for stableTime.
const (
	stableTime      = 100 * time.Millisecond
	maxStableChecks = 20
)

// Reread reads and merges the files for a reload. A partly written file may be valid YAML but lack some
// handlers. Reread therefore returns an error if a file keeps changing, has become empty or is missing.
// Removing a file from a folder is allowed.
func (f *Files) Reread() (Values, error) {
	if err := f.CheckMisnamedFiles(); err != nil {
		return nil, err
	}
	before, err := f.readAllFiles()
	for range maxStableChecks {
		time.Sleep(stableTime)
		var now []file
		now, err = f.readAllFiles()
		if err == nil && slices.EqualFunc(before, now, file.equal) {
			return f.mergeUnlessEmptied(now)
		}
		before = now
	}
	if err == nil {
		err = fmt.Errorf("%s: the settings are still being written; try again when the write has finished",
			strings.Join(f.paths, ", "))
	}
	return nil, err
}

func (f *Files) mergeUnlessEmptied(all []file) (Values, error) {
	for _, file := range all {
		if f.hadSettings[file.key] && onlyCommentsPattern().Match(file.content) {
			return nil, fmt.Errorf("%s: the file had settings, but is now empty or missing; to remove all handlers, "+
				"write `handlers: []` in it", file.path)
		}
	}
	return f.merge(all)
}

// file holds the content of a settings file.
type file struct {
	path    string
	key     string // same as path, but always config.yaml for the home's main file
	content []byte
}

func (f file) equal(other file) bool {
	return f.path == other.path && bytes.Equal(f.content, other.content)
}

// readAllFiles reads all files.
func (f *Files) readAllFiles() (all []file, err error) {
	size := 0
	for _, path := range f.paths {
		names := []string{path}
		if path == f.home.Config() {
			names[0] = MainConfigPath(f.home)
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
			size += len(content)
			if size > maxTotalSize {
				return nil, fmt.Errorf("%s: the settings files add up to more than %d bytes", name, maxTotalSize)
			}
		}
	}
	return all, nil
}

// filesIn returns the paths of the settings files in a folder, sorted by name.
func filesIn(folder string) (files []string, err error) {
	entries, err := os.ReadDir(folder)
	for _, entry := range entries {
		if !entry.IsDir() && IsSettingsFile(entry.Name()) {
			files = append(files, filepath.Join(folder, entry.Name()))
		}
	}
	if len(files) > maxFiles {
		return nil, fmt.Errorf("%s: found %d settings files, but the limit is %d", folder, len(files), maxFiles)
	}
	return files, err
}

// merge parses and merges all files. It reports the mistakes of several files in one error.
func (f *Files) merge(all []file) (Values, error) {
	var merged Values
	hasSettings := make(map[string]bool)
	var mistakes []string
	hasSerfKey, firstFile := false, ""
	for _, file := range all {
		values, err := decodeFile(file.path, file.content)
		if err != nil {
			err = &locatedError{err, file.path + ": " + err.Error(), file.path}
			partial, isPartial := errors.AsType[*Mistakes](err)
			if !isPartial {
				return nil, err
			}
			hasSerfKey, firstFile = hasSerfKey || partial.hasSerfKey, cmp.Or(firstFile, file.path)
			if len(mistakes) < maxMistakes {
				mistakes = append(mistakes, err.Error())
			}
		}
		for i := range values {
			values[i].file = file.path
		}
		merged = merged.Merge(values)
		hasSettings[file.key] = !onlyCommentsPattern().Match(file.content)
	}
	if len(mistakes) > 0 {
		text := strings.Join(mistakes, "\n")
		var fix problem.Fix
		if hasSerfKey {
			fix = problem.Do("to convert a Serf configuration, run {}", problem.Here("secgossip import-serf FILE"))
		}
		return merged, problem.SettingsInvalid.Wrap(&locatedError{&Mistakes{text: text}, text, firstFile}, "{}", fix)
	}
	f.hadSettings = hasSettings
	return merged, nil
}
