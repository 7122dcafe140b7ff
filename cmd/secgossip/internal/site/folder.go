// Package site copies a site to the home of a host. A site is a folder on the laptop with handlers, settings and files
// of signers. The laptop calls [ReadFolder], and the host calls [Apply]. A [HostsFile] gives each host several folders.
//
// The package keeps these files in the home:
//
//	applied/files.json        the hash of each file that Apply has written
//	applied/replaced-TIME/    the removed files, and the replaced files that Apply had not written
//	staging.tmp-apply/        the new and the former files during a change; a backup omits this name
package site

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/parse/pattern"
)

// These are the subfolders of a site, and of a home.
const (
	folderHandlers = "handlers"
	folderSettings = "config.d"
	folderSigners  = "signers"
)

var folders = []string{folderHandlers, folderSettings, folderSigners}

// These limits let a site fit into one message of the relay.
const (
	maxFiles     = 1000
	maxTotalSize = 16 << 20 // in bytes
)

// File is a file of a site.
type File struct {
	Name    string // FOLDER/NAME, with a slash on every system
	Content []byte
}

// ReadFolder returns the files of a site, with notes about skipped and doubtful files. It follows links.
func ReadFolder(root string) (files []File, notes []string, err error) {
	top, err := os.ReadDir(root)
	if err != nil {
		return nil, nil, err
	}
	skip := func(name, why string) { notes = append(notes, fmt.Sprintf("skipped %q because %s", name, why)) }
	size, hasFolder := 0, false
	for _, folder := range top {
		if !slices.Contains(folders, folder.Name()) {
			if !settings.IsIgnoredName(folder.Name()) {
				skip(folder.Name(), "it is not a "+folderList)
			}
			continue
		}
		hasFolder = true
		entries, err := os.ReadDir(filepath.Join(root, folder.Name()))
		if err != nil {
			return nil, nil, err
		}
		for _, entry := range entries {
			if slices.Contains(customaryNames, entry.Name()) {
				continue
			}
			name := path.Join(folder.Name(), entry.Name())
			content, reason, err := readEntry(filepath.Join(root, name))
			if err != nil {
				return nil, nil, err
			}
			if reason != "" {
				skip(name, reason)
				continue
			}
			files = append(files, File{name, content})
			size += len(content)
			if size > maxTotalSize {
				return nil, nil, checkFiles(files)
			}
		}
	}
	if !hasFolder {
		return nil, nil, fmt.Errorf("%q has no %s; specify the folder that contains them", root, folderList)
	}
	return files, append(notes, listFileNotes(files)...), errors.Join(checkFiles(files), checkJobs(root, files))
}

// checkJobs returns the errors of settings.CheckJobs and checkQueries for the files in the folder root.
func checkJobs(root string, files []File) error {
	mistakes := []error{Contents{root: files}.checkQueries([]string{root})}
	for _, f := range listSettingsFiles(files) {
		mistakes = append(mistakes, settings.CheckJobs(filepath.Join(root, f.Name), f.Content))
	}
	return errors.Join(mistakes...)
}

const folderList = "handlers, config.d or signers folder"

// readEntry returns the content of a file, or the reason to skip the entry. It cuts a file that exceeds the limit.
func readEntry(path string) (content []byte, reason string, err error) {
	if settings.IsIgnoredName(filepath.Base(path)) {
		return nil, "its name looks like a backup copy or a hidden file", nil
	}
	switch info, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, "", fmt.Errorf("%q is a link to a missing file", path)
	case err != nil:
		return nil, "", err
	case info.IsDir():
		return nil, "agents ignore subfolders", nil
	case !info.Mode().IsRegular():
		return nil, "", fmt.Errorf("%q is not a regular file", path)
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, "", err
	}
	defer file.Close()
	content, err = io.ReadAll(io.LimitReader(file, maxTotalSize+1))
	return content, "", err
}

// checkFiles returns an error for each file that a host must not store. The laptop and the host both call it.
func checkFiles(files []File) error {
	if len(files) > maxFiles {
		return fmt.Errorf("the folder has %d files, but the limit is %d", len(files), maxFiles)
	}
	if programs := lists.NamesWhere(files, File.nameIfProgram); len(programs) > settings.MaxFolderHandlers {
		return fmt.Errorf("the handlers folder has %d programs, but the limit is %d; install further programs "+
			"separately and refer to them in config.d", len(programs), settings.MaxFolderHandlers)
	}
	var problems []error
	size, isTaken := 0, make(map[string]bool)
	for _, f := range files {
		size += len(f.Content)
		if size > maxTotalSize {
			return fmt.Errorf("%.200q brings the total size over the limit of %d MiB; "+
				"install large programs separately and refer to them in config.d", f.Name, maxTotalSize>>20)
		}
		if flaw := f.findFlaw(); flaw != "" {
			problems = append(problems, fmt.Errorf("%.200q %s", f.Name, flaw))
		} else if isTaken[f.Name] {
			problems = append(problems, fmt.Errorf("%q appears twice", f.Name))
		}
		isTaken[f.Name] = true
	}
	return errors.Join(problems...)
}

func (f File) nameIfProgram() (name string, isProgram bool) {
	return f.Name, path.Dir(f.Name) == folderHandlers && !settings.IsDataName(path.Base(f.Name))
}

// findFlaw returns the end of a sentence that refuses the file, or "".
func (f File) findFlaw() string {
	folder, name, _ := strings.Cut(f.Name, "/")
	isBinary := bytes.IndexByte(f.Content, 0) >= 0
	isScript := !isBinary && (f.chooseMode() == programMode || folder == folderHandlers && path.Ext(name) == ".sh")
	switch lineEnd := bytes.IndexByte(f.Content, '\r'); {
	case !slices.Contains(folders, folder) || name == "" || strings.ContainsAny(name, `/\`) ||
		settings.IsIgnoredName(name) || !term.IsPrintable(name):
		return "has a name that is not allowed on hosts; rename it"
	case isGenerated(f.Name):
		return "has a name reserved for the per-host settings that secgossip writes; remove or rename it"
	case isScript && len(f.Content) == 0:
		return "is empty and would not run; remove it or add the missing code"
	case isScript && lineEnd >= 0:
		return fmt.Sprintf("has Windows line endings, starting at line %d; save it with Unix line endings (LF)",
			1+bytes.Count(f.Content[:lineEnd], []byte("\n")))
	case folder == folderSigners && bytes.Contains(f.Content, []byte("PRIVATE KEY-----")):
		return "contains a private key; replace it with the output of `secgossip pki signer`"
	}
	return ""
}

// isGenerated reports whether init, enroll, invite or import-serf write settings under this name.
func isGenerated(name string) bool { return generatedPattern().MatchString(name) }

var generatedPattern = pattern.New(`^config\.d/([0-9]{2,}-setup|serf)\.yaml$`)

// These are the modes on a host. Users of the setting local-group must be able to read the settings.
const (
	programMode fs.FileMode = 0o755
	dataMode    fs.FileMode = 0o644
	folderMode  fs.FileMode = 0o755
)

// chooseMode returns the mode of the file on a host. It ignores the mode on the laptop, because Windows has none.
func (f File) chooseMode() fs.FileMode {
	isProgram := bytes.HasPrefix(f.Content, []byte("#!")) || bytes.HasPrefix(f.Content, []byte("\x7fELF"))
	if path.Dir(f.Name) == folderHandlers && (isProgram || !settings.IsDataName(path.Base(f.Name))) {
		return programMode
	}
	return dataMode
}
