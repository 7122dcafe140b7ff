package settings

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/host/disk"
)

// mistakenFolders lists the folders of a home where users put programs or settings by mistake.
var mistakenFolders = []string{
	".", "config.d", "conf.d", "config", "configs", "handler", "handlers.d", "hooks", "scripts",
}

// listMisplacedFiles returns the programs and settings in the home that have no effect because of their
// folder. It skips the programs that the settings refer to.
func (f *Files) listMisplacedFiles(s Settings) (files []UnusedFile) {
	if f.home == "" {
		return nil
	}
	isRead := func(path string) bool {
		return slices.ContainsFunc(f.paths, func(other string) bool { return disk.IsSameFile(path, other) })
	}
	for _, folder := range mistakenFolders {
		dir := filepath.Join(string(f.home), folder)
		entries, _ := os.ReadDir(dir) // most of these folders do not exist
		if len(entries) == 0 {
			continue
		}
		isReferenced := s.findReferencedPrograms(folder)
		for _, entry := range entries[:min(len(entries), maxFiles)] {
			name, path := entry.Name(), filepath.Join(dir, entry.Name())
			stem, _, _ := strings.Cut(name, ".")
			switch {
			case !entry.Type().IsRegular() || IsIgnoredName(name) || folder == "." && isConfig(name):
			case IsSettingsFile(name):
				if !isRead(dir) && !isRead(path) && containsSettings(path) {
					files = append(files, UnusedFile{
						Path: path, Filters: FiltersForAllNames(),
						Reason: fmt.Sprintf("%q contains settings, but is ignored because it is in the wrong folder",
							path),
						Fix: "move it to config.d and run `secgossip reload`",
					})
				}
			case programNamePattern().MatchString(stem) && isScript(path) && !isReferenced[name]:
				files = append(files, UnusedFile{
					Path: path, Reason: fmt.Sprintf("%q will not run, because it is in the wrong folder", path),
					Fix: "move it to " + filepath.Join(f.home.Handlers(), stem), Filters: filtersForName(stem),
					MayBeIntended: !strings.HasPrefix(folder, "handler") && folder != "config.d",
				})
			}
		}
	}
	return files
}

// isScript reports whether a file begins with #!. It reads no further, because the file may be a key.
func isScript(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	var start [2]byte
	_, err = file.ReadAt(start[:], 0)
	return err == nil && string(start[:]) == "#!"
}
