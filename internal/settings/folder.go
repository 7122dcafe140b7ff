package settings

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/pattern"
	"github.com/secgossip/secgossip/internal/shell"
)

// FolderEntry is a file in the folder of handlers of a home. Each program there runs for the event with the same
// name.
type FolderEntry struct {
	Path       string
	Mode       fs.FileMode
	Size       int64
	ModifiedAt int64 // in Unix nanoseconds
}

// maxFolderEntries limits the files that ListFolder returns, because each handler needs descriptors and a self-test.
const maxFolderEntries = 256

// programNamePattern matches the names of the programs that run. As in cron.daily, a name has no dot and no tilde. So
// the copies that editors and package managers leave never run.
var programNamePattern = pattern.New(`^[A-Za-z0-9][A-Za-z0-9_-]{0,63}$`)

// ListFolder returns up to maxFolderEntries files in the folder of handlers, sorted by name. It follows links. It omits
// empty files, because a file is empty when a copy begins. An empty script would succeed, so a changed cluster value
// would count as handled.
func ListFolder(at home.Home) (files []FolderEntry) {
	folder, _ := filepath.Abs(at.Handlers()) // if Abs fails, ReadDir fails too
	entries, _ := os.ReadDir(folder)         // the folder is optional
	for _, entry := range entries {
		path := filepath.Join(folder, entry.Name())
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() && info.Size() > 0 && len(files) < maxFolderEntries {
			files = append(files, FolderEntry{path, info.Mode(), info.Size(), info.ModTime().UnixNano()})
		}
	}
	return files
}

// WithFolderHandlers returns s with a handler for each program in files, except for programs that the settings name. These
// handlers replace the handlers of an earlier call. WithFolderHandlers also returns a warning for each file that looks like a
// handler and does not run.
func (s Settings) WithFolderHandlers(files []FolderEntry) (_ Settings, warnings []string) {
	var specs []handler.Spec
	for _, file := range files {
		name := filepath.Base(file.Path)
		stem, isExecutable := strings.TrimSuffix(name, filepath.Ext(name)), file.Mode&0o111 != 0
		switch {
		case s.referencesProgram(name):
		case programNamePattern().MatchString(name) && isExecutable:
			specs = append(specs, handler.Spec{
				Name: "handlers/" + name, Program: file.Path, Filters: filtersForName(name), Settings: s.handlerRights,
			})
		case programNamePattern().MatchString(name):
			warnings = append(warnings, fmt.Sprintf("%q does not run, because it is not executable; fix: chmod +x %s", file.Path, shell.Quote(file.Path)))
		case isExecutable && !isIgnoredName(name) && programNamePattern().MatchString(stem):
			warnings = append(warnings, fmt.Sprintf("%q does not run, because its name has a dot; fix: rename it to %s", file.Path, stem))
		}
	}
	s.Handlers, s.folderHandlers = slices.Concat(s.Handlers[:len(s.Handlers)-s.folderHandlers], specs), len(specs)
	return s, warnings
}

// filtersForName returns the filters of the program with this name. A program for queries needs a prefix, because a
// client that may only ask queries must not start the program for an event.
func filtersForName(name string) []handler.Filter {
	if query, ok := strings.CutPrefix(name, "query-"); ok && query != "" {
		return []handler.Filter{{Kind: handler.KindQuery, Name: query}}
	}
	if kind := handler.Kind(name); kind.OfMembers() {
		return []handler.Filter{{Kind: kind}}
	}
	return []handler.Filter{{Kind: handler.KindUser, Name: name}, {Kind: handler.KindValue, Name: name}}
}

// referencesProgram reports whether a handler, an action or a provider in the settings uses the program with this name in
// the folder of handlers. Such a program runs only as the settings specify.
func (s Settings) referencesProgram(name string) bool {
	lines := slices.Collect(maps.Values(s.actions))
	for _, item := range s.values.programItems() {
		lines = append(lines, item.text)
	}
	words := strings.FieldsFunc(strings.Join(lines, " "), func(r rune) bool { return strings.ContainsRune(" \t\n\"'`=:;&|<>()", r) })
	return slices.ContainsFunc(words, func(word string) bool { return strings.HasSuffix(filepath.Clean("/"+word), "/handlers/"+name) })
}
