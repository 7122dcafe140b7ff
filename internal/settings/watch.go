package settings

import (
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/pattern"
)

// Watcher finds mistakes in the settings files of a running agent, so that they are known before the next
// restart. It is not safe for concurrent use.
type Watcher struct {
	files        Files
	flags        Values
	checkedFiles []file // content at the last check
	result       error  // result of the last check
}

// Watch returns a Watcher for the same files. flags override their settings.
func (f *Files) Watch(flags Values) *Watcher {
	return &Watcher{files: Files{paths: f.paths, home: f.home}, flags: flags}
}

// Check returns the mistakes for which an agent would refuse to start. It parses the files only if their
// content has changed.
func (w *Watcher) Check() error {
	all, err := w.files.readAllFiles()
	if err != nil {
		return err
	}
	if !slices.EqualFunc(all, w.checkedFiles, file.equal) {
		var inFiles Values
		if inFiles, w.result = w.files.merge(all); w.result == nil {
			_, w.result = inFiles.Merge(w.flags).Parse()
		}
		w.checkedFiles = all
	}
	return w.result
}

// lineAndKeyPattern matches an error message about a settings file, from its line number to the first character that can
// begin a value.
var lineAndKeyPattern = pattern.New("line [0-9]+: [^\"`';:]*")

// StripValueFromError shortens an error message about a settings file to its file, line and key. It returns a message without
// a line number unchanged.
func StripValueFromError(mistake string) string {
	if found := lineAndKeyPattern().FindStringIndex(mistake); found != nil {
		return strings.TrimRight(mistake[:found[1]], ": ")
	}
	return mistake
}
