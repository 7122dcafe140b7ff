package settings

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/handler"
)

// An entry of `handlers` without `run` holds the settings for a program of the folder.

// folderPrefix begins the name of each handler of the folder.
const folderPrefix = "handlers/"

// findFolderEntry returns the handler for a program of the folder, without its path.
func (s Settings) findFolderEntry(program string) handler.Spec {
	name := folderPrefix + program
	if i := slices.IndexFunc(s.folderEntries, func(e handler.Spec) bool { return e.Name == name }); i >= 0 {
		return s.folderEntries[i]
	}
	return handler.Spec{Name: name, Filters: filtersForName(program), Settings: s.handlerRights, LacksEntry: true}
}

// HasFolderEntry reports whether an entry holds the settings for this handler of the folder, or names its program.
func (s Settings) HasFolderEntry(name string) bool {
	program := strings.TrimPrefix(name, folderPrefix)
	return !s.findFolderEntry(program).LacksEntry || s.referencesProgram("handlers", program)
}

// CheckFolderEntries returns an error for each entry whose settings reach no program in files.
func (s Settings) CheckFolderEntries(files []FolderEntry) (err error) {
	s, _ = s.WithFolderHandlers(files)
	for _, entry := range s.folderEntries {
		if slices.ContainsFunc(s.Handlers, func(h handler.Spec) bool { return h.Name == entry.Name }) {
			continue
		}
		cause, fix := "the folder has no such program that can run", "correct the name, or install the program with mode 755"
		if s.referencesProgram("handlers", strings.TrimPrefix(entry.Name, folderPrefix)) {
			cause, fix = "other settings name that program", "keep only one of both"
		}
		err = errors.Join(err, fmt.Errorf("the entry for %q has no effect, because %s; %s", entry.Name, cause, fix))
	}
	return err
}

// ListAdvice returns the handlers that probably run for more events or clients than intended.
func (s Settings) ListAdvice(files []FolderEntry) (advice []string) {
	for _, entry := range s.values.itemsOf("handlers") {
		for _, file := range files {
			name := filepath.Base(file.Path)
			if len(entry.items.itemsOf("on")) == 0 && MentionsProgram(entry.items.Text("run"), "handlers", name) {
				advice = append(advice, fmt.Sprintf("%q runs for every event, because its entry has `run` and "+
					"no `on`; replace `run` with `name: %s`, or add `on`", folderPrefix+name, name))
			}
		}
	}
	isProtected := make(map[string]bool)
	for _, h := range s.Handlers {
		isProtected[h.Program] = isProtected[h.Program] || h.Settings.Signers != ""
	}
	for i, h := range s.Handlers {
		if isProtected[h.Program] && h.Settings.Signers == "" {
			advice = append(advice, fmt.Sprintf("handler %d has no signers, and runs the same program as a protected "+
				"handler; remove it, or give it `signers` too", i))
		}
	}
	return advice
}
