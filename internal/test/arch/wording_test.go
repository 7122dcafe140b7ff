package arch

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strings"
)

// unclearWording matches phrases that make a comment hard to read. Some put a pronoun in place of a noun, and some
// describe code as if it were a person. Others are unusual words for common things.
var unclearWording = regexp.MustCompile(`//.*\b(` +
	`(is|are) (what|who|whom|whose)|whoever|whom|somebody|tells?|told|hears?|heard|believes?|mends?|` +
	`beside|of late|all the same|but for|at worst)\b|(// |\. )(Of|Beside|Beyond) [a-z]`)

// checkWording reports the lines that match unclearWording, in the Go and .proto files of all modules.
func (t tree) checkWording() (problems []string) {
	for _, name := range t.names {
		if extension := path.Ext(name); extension != ".go" && extension != ".proto" {
			continue
		}
		text, err := fs.ReadFile(t.files, name)
		if err != nil {
			problems = append(problems, err.Error())
			continue
		}
		for i, line := range strings.Split(string(text), "\n") {
			if match := unclearWording.FindString(line); match != "" {
				problems = append(problems, fmt.Sprintf("%s:%d has unclear wording at the end of %q: use nouns and the usual verbs", name, i+1, match))
			}
		}
	}
	return problems
}
