// Package arch tests the source tree itself. It checks which packages may import each other, which names may
// be at the top level, and which content is forbidden.
//
// The rules are in a table in layout_test.go. Add a row for each new package. If you allow a new import, give
// the reason in the commit message.
package arch

import (
	"go/ast"
	"io/fs"
	"os"
	"testing"
)

// module is the path of this Go module.
const module = "github.com/secgossip/secgossip"

// checks maps the description of each rule to the function that returns its violations.
var checks = map[string]func(tree) []string{
	"imports follow the layout":         func(t tree) []string { return t.checkImports(layout) },
	"the runner opens no socket":        func(t tree) []string { return t.checkUses(layout) },
	"every row is a package":            func(t tree) []string { return t.checkRows(layout) },
	"every package has a comment":       tree.checkComments,
	"comments use plain English":        tree.checkWording,
	"no code reads our own sentences":   tree.checkSentences,
	"nothing runs before main":          tree.checkInit,
	"configurations have few functions": tree.checkFunctionFields,
	"memberlist decides no security":    tree.checkMemberlist,
	"one function signs identities":     tree.checkSigning,
	"one function decides revocations":  tree.checkRevocation,
	"the top level holds known names":   tree.checkTopLevel,
	"no file names a machine's folders": tree.checkPaths,
}

func TestTreeKeepsTheRules(t *testing.T) {
	tree, err := readTree(os.DirFS("../../.."))
	if err != nil {
		t.Fatal(err)
	}
	if len(tree.packages) < 5 {
		t.Fatalf("found %d packages: this is not the tree", len(tree.packages))
	}
	for claim, check := range checks {
		t.Run(claim, func(t *testing.T) {
			for _, problem := range check(tree) {
				t.Error(problem)
			}
		})
	}
}

// tree is the parsed source tree.
type tree struct {
	files          fs.FS
	names          []string           // paths of all files that .gitignore does not exclude
	ignorePatterns []string           // patterns from .gitignore
	packages       map[string]*folder // by path
}

// folder is one package with its tests.
type folder struct {
	path  string
	files []source
}

// source is one Go file.
type source struct {
	path        string
	syntax      *ast.File
	test        bool
	isGenerated bool
}
