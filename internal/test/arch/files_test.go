package arch

import (
	"bytes"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
)

// checkTopLevel reports top-level names that are not in topLevel.
func (t tree) checkTopLevel() (problems []string) {
	var seen []string
	for _, name := range t.names {
		top, _, _ := strings.Cut(name, "/")
		if !slices.Contains(topLevel, top) && !slices.Contains(seen, top) {
			seen = append(seen, top)
			problems = append(problems, fmt.Sprintf("%s is not a name of the top level", top))
		}
	}
	return problems
}

// machinePath matches an absolute path that exists only on one machine. It does not match inside a relative
// path, such as ./home/x or ${dir}/root/x.
var machinePath = regexp.MustCompile(`(?m)(?:^|[^\w.~/)}$-])(/(?:work|root|home|Users)/[\w.][^\s"'` + "`" + `]*)`)

// checkPaths reports machine-specific paths in all text files.
func (t tree) checkPaths() (problems []string) {
	for _, name := range t.names {
		text, err := fs.ReadFile(t.files, name)
		if err != nil {
			problems = append(problems, err.Error())
			continue
		}
		if bytes.IndexByte(text, 0) >= 0 {
			continue // binary file
		}
		for _, match := range machinePath.FindAllSubmatch(text, -1) {
			problems = append(problems, fmt.Sprintf("%s contains %s, a path of one machine", name, match[1]))
		}
	}
	return problems
}
