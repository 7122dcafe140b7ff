package arch

import (
	"bytes"
	"fmt"
	"io/fs"
	"regexp"
)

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
